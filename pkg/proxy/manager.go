package proxy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	patience   = 5 * time.Second  // for an answer of the proxy
	maxLoading = 20 * time.Second // for the proxy's programs, which a busy node takes long to verify
	maxBackoff = 30 * time.Second // between two starts; a longer connection ends the back-off
	checkEvery = time.Minute
	pingEvery  = 5 * time.Second
	idleFor    = 10 * time.Minute // until an unused proxy is stopped

	mostSilences = 5 // attempts in a row without an answer, after which the agent kills a proxy that it runs
)

// host is Host.
type host interface {
	Used() bool
	SetUp(ctx context.Context) error
	Connect(ctx context.Context, start bool) (net.Conn, error)
	Upgrade(running string) error
	Stop() error
}

// names is fqdn.Manager.
type names interface {
	Sets() []types.NameSet
	Want(ctx context.Context, selectors []types.NameMatch) (types.NameSet, error)
}

// Config of a Manager. All fields but the last two are required.
type Config struct {
	Logger   *slog.Logger
	Warnings *health.Registry
	Host     host
	Sets     func() map[types.L7SetID]types.L7Set
	Names    names
	DNS      wire.DNSConfig
	LogQuery bool // see wire.Policy

	// Trust judges the proxy's DNS servers, or returns nil if it cannot yet. Without it, DNS
	// answers count for all pods.
	Trust func([]wire.Resolver) *wire.Trust
	// ClearPodNames empties weir_podnames. Trust needs it.
	ClearPodNames func() error
}

// Manager keeps a proxy running and up to date. It is safe for concurrent use.
type Manager struct {
	cfg       Config
	onAccess  func([]wire.Access)
	onProblem []func(wire.Problem, uint64)
	wake      chan struct{}
	trustWake chan struct{}
	settingUp sync.Mutex // one Host.SetUp at a time

	mu      sync.Mutex
	changed chan struct{} // closed and replaced when one of the fields below changes
	session *session      // nil: not connected
	loading bool          // the agent sets the host up, before it connects
	known   map[types.L7SetID]types.L7Set
	named   map[types.NameMatch]bool // the selectors that the proxy has accepted
	asked   uint64                   // counts the requests to send the policy
	settled uint64                   // the last request that the proxy has accepted or rejected
	failure error                    // nil while the proxy works
}

// ErrRejected says that the proxy refused the policy and keeps its former one.
var ErrRejected = errors.New("the proxy rejects the policy")

var errSilent = fmt.Errorf("the proxy has not answered for %s", patience)

// New returns a Manager that does nothing before Run.
func New(cfg Config) *Manager {
	return &Manager{cfg: cfg, onAccess: func([]wire.Access) {}, wake: make(chan struct{}, 1), trustWake: make(chan struct{}, 1), changed: make(chan struct{})}
}

// OnAccess sets the receiver of access records, which must not block. Call it before Run.
func (m *Manager) OnAccess(receive func([]wire.Access)) { m.onAccess = receive }

// OnProblem adds a receiver of the increases of the proxy's problem counters, which must not
// block. What the proxy has reported to a former agent does not count again. Call it before Run.
func (m *Manager) OnProblem(receive func(p wire.Problem, more uint64)) {
	m.onProblem = append(m.onProblem, receive)
}

// Prepare waits until the proxy knows the sets, for 5 seconds at most once its programs are loaded.
// It fails only if ctx ends or with ErrRejected; any other trouble becomes a warning.
func (m *Manager) Prepare(ctx context.Context, sets []types.L7SetID) error {
	m.mu.Lock()
	missing := slices.ContainsFunc(sets, func(id types.L7SetID) bool { _, ok := m.known[id]; return !ok })
	m.mu.Unlock()
	if !missing {
		return nil
	}
	if err := m.push(ctx); errors.Is(err, ErrRejected) {
		return err
	}
	return ctx.Err()
}

// RefreshNames is PushNames, unless the proxy has accepted all the selectors already.
func (m *Manager) RefreshNames(ctx context.Context, selectors []types.NameMatch) error {
	m.mu.Lock()
	missing := slices.ContainsFunc(selectors, func(s types.NameMatch) bool { return !m.named[s] })
	m.mu.Unlock()
	if !missing {
		return nil
	}
	return m.PushNames(ctx)
}

// PushNames returns when the proxy has the current sets of names, or at once if none runs.
func (m *Manager) PushNames(ctx context.Context) error {
	if m.current() == nil && (!m.cfg.Host.Used() || len(m.cfg.Sets()) == 0) {
		return nil
	}
	return m.push(ctx)
}

// Names returns the proxy's table of names. It is empty if no proxy is needed.
func (m *Manager) Names(ctx context.Context) ([]wire.Name, error) {
	m.mu.Lock()
	s, failure := m.session, m.failure
	m.mu.Unlock()
	if s == nil {
		return nil, failure
	}
	reply, err := s.call(ctx, wire.Message{ListNames: true})
	return reply.Names, err
}

// SyncLog returns when the access records that the proxy has queued were passed on. Without a proxy there are none.
func (m *Manager) SyncLog(ctx context.Context) error {
	s := m.current()
	if s == nil {
		return nil
	}

	_, err := s.call(ctx, wire.Message{SendLog: true})
	return err
}

func (m *Manager) current() *session {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.session
}

// push has the policy sent and waits for the result. It does not wait for a proxy that is
// known to be away, because waiting builds keep other endpoints from being built.
func (m *Manager) push(ctx context.Context) error {
	var request uint64
	m.update(func() { m.asked++; request = m.asked })
	wait.Signal(m.wake)
	for timeout, wasLoading := time.After(patience), false; ; {
		m.mu.Lock()
		settled, failure, changed := m.settled >= request, m.failure, m.changed
		loading := m.loading
		m.mu.Unlock()
		if settled || failure != nil && !errors.Is(failure, ErrRejected) {
			return failure
		}

		// The agent's own work is no silence of the proxy. A pod that started meanwhile would have its lookups refused.
		if loading && !wasLoading {
			timeout = time.After(maxLoading)
		} else if wasLoading && !loading {
			timeout = time.After(patience)
		}
		wasLoading = loading

		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-timeout:
			m.update(func() {
				if m.settled < request {
					m.failure = errSilent
				}
			})
			return errSilent
		}
	}
}

// update changes the state, and tells those who wait and the status.
func (m *Manager) update(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
	close(m.changed)
	m.changed = make(chan struct{})
	m.warn(m.failure)
}

// Run works until ctx ends, and leaves the proxy running then.
func (m *Manager) Run(ctx context.Context) {
	pauses := wait.Backoff{First: 100 * time.Millisecond, Limit: maxBackoff}
	silences := 0
	for adopt := m.cfg.Host.Used(); ctx.Err() == nil; adopt = false {
		needed := len(m.cfg.Sets()) > 0
		if !needed && !adopt {
			m.update(func() { m.failure, m.known, m.named = nil, nil, nil })
			m.closeUnattended()
			select {
			case <-m.wake:
			case <-ctx.Done():
			}
			continue
		}
		began := time.Now()
		err := m.serve(ctx, needed)
		if err == nil || ctx.Err() != nil || len(m.cfg.Sets()) == 0 {
			continue
		}
		m.cfg.Logger.Warn("No connection to the proxy; the agent tries again", "error", err)
		if time.Since(began) > maxBackoff {
			pauses.Reset()
			silences = 0
		}
		if errors.Is(err, errSilent) { // the attempt has waited already, and a proxy that wakes up needs its rules
			pauses.Last = min(pauses.Last, time.Second)
			silences++
		}
		if silences >= mostSilences {
			failure := m.cfg.Host.Stop()
			m.cfg.Logger.Warn("The proxy hangs; if the agent has started it, it is replaced now", "error", failure)
			silences = 0
		}
		if pauses.Last > 0 || !errors.Is(err, errEnded) { // a hand-over ends the connection too
			m.update(func() { m.failure = err })
		}
		wait.Sleep(ctx, pauses.Last) // the first failure costs no pause
		pauses.Next()
	}
}

// serve connects to the proxy and keeps it up to date. It returns nil if it stopped the proxy.
func (m *Manager) serve(ctx context.Context, start bool) error {
	m.update(func() { m.loading = true })
	err := m.setUp(ctx)
	m.update(func() { m.loading = false })
	if err != nil {
		return err
	}
	conn, err := m.cfg.Host.Connect(ctx, start)
	if err != nil {
		return err
	}
	s, err := m.open(ctx, conn)
	if err != nil {
		return err
	}
	defer s.close()
	m.update(func() { m.session = s })
	defer m.update(func() { m.session = nil })
	check := time.NewTicker(checkEvery)
	defer check.Stop()
	for used := time.Now(); ; {
		if err := m.send(s); err != nil {
			return err
		}
		select {
		case <-s.ctx.Done():
			return context.Cause(s.ctx)
		case <-m.wake:
		case <-check.C: // the next send drops released sets
			m.RefreshTrust() // the identity of a DNS server may have gone
			if len(m.cfg.Sets()) > 0 || s.connections.Load()+s.addresses.Load() > 0 {
				used = time.Now()
			} else if time.Since(used) >= idleFor {
				return m.cfg.Host.Stop()
			}
			if err := m.setUp(ctx); err != nil {
				return err
			}
		}
	}
}

// send sends the whole policy and records the answer. A rejection is no error of the session.
func (m *Manager) send(s *session) error {
	m.mu.Lock()
	request := m.asked
	m.mu.Unlock()
	policy := wire.Policy{Revision: request, Sets: m.cfg.Sets(), NameSets: m.cfg.Names.Sets(), DNS: m.cfg.DNS, LogQuery: m.cfg.LogQuery}
	reply, err := s.call(s.ctx, wire.Message{Policy: &policy})
	if err != nil {
		return err
	}
	if reply.Ack == nil {
		return errors.New("the proxy's answer to the policy is no acknowledgement")
	}
	if err := m.startTrust(s); err != nil {
		return err
	}
	m.update(func() {
		m.settled, m.failure = request, nil
		if reply.Ack.Error != "" {
			m.failure = fmt.Errorf("%w: rule %d: %s", ErrRejected, reply.Ack.Rule, reply.Ack.Error)
		} else {
			m.known, m.named = policy.Sets, map[types.NameMatch]bool{}
			for _, set := range policy.NameSets {
				for _, selector := range set.Selectors {
					m.named[selector] = true
				}
			}
		}
	})
	return nil
}
