package fqdn

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/pkg/util/wait"
)

// Proxy is the agent's side of the DNS proxy, with its kernel maps.
type Proxy interface {
	// PushNames sends Manager.Sets and returns when the proxy uses them; nil if none runs.
	PushNames(ctx context.Context) error
	// Names returns the proxy's table; nothing if none runs.
	Names(ctx context.Context) ([]wire.Name, error)
	// Lookup returns the identity that the kernel has for the names of an address.
	Lookup(netip.Addr) (identity.NumericIdentity, bool)
	// NamesInUse returns the identities that named addresses and their flows have in the kernel.
	NamesInUse() (map[identity.NumericIdentity]bool, error)
}

const (
	policyWait     = 2 * time.Second // of a policy for its refresh
	refreshTimeout = 30 * time.Second
	retryAfter     = 2 * time.Second
	sweepEvery     = 30 * time.Second
	codeNames      = "names"
)

// Manager is safe for concurrent use.
type Manager struct {
	Proxy // set by Connect

	policies *repository.Repository
	ids      *cache.Cache
	warnings *health.Registry
	wake     chan struct{}

	mu        sync.Mutex
	selectors map[types.NameMatch]int // with the number of sweeps that found no policy for each
	sets      map[string]*set         // by keyOf
	pending   chan struct{}           // closed after the next refresh; nil: none is needed
	prompt    bool                    // Run is running, and its last refresh succeeded in time
}

// New returns a Manager, which starts nothing.
func New(policies *repository.Repository, ids *cache.Cache, warnings *health.Registry) *Manager {
	m := &Manager{Proxy: noProxy{}, policies: policies, ids: ids, warnings: warnings, wake: make(chan struct{}, 1),
		selectors: map[types.NameMatch]int{}, sets: map[string]*set{}}
	policies.BeforeNames(m.prepare)
	return m
}

// Connect sets the proxy. Call it before Start and before the Manager is shared.
func (m *Manager) Connect(p Proxy) { m.Proxy = p }

// noProxy is the proxy of a node that has none.
type noProxy struct{}

func (noProxy) PushNames(context.Context) error                        { return nil }
func (noProxy) Names(context.Context) ([]wire.Name, error)             { return nil, nil }
func (noProxy) Lookup(netip.Addr) (identity.NumericIdentity, bool)     { return 0, false }
func (noProxy) NamesInUse() (map[identity.NumericIdentity]bool, error) { return nil, nil }

// prepare adds the selectors of a coming policy, and waits for the refresh. While refreshes
// fail or are late it does not wait, so that a hanging proxy delays only one policy.
func (m *Manager) prepare(selectors []types.NameMatch) {
	var done <-chan struct{}
	m.mu.Lock()
	for _, s := range selectors {
		if _, known := m.selectors[s]; !known {
			done = m.request()
		}
		m.selectors[s] = 0
	}
	prompt := m.prompt
	m.mu.Unlock()
	if done == nil || !prompt {
		return
	}
	select {
	case <-done:
	case <-time.After(policyWait):
		m.setPrompt(false)
	}
}

func (m *Manager) setPrompt(prompt bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.prompt = prompt
}

// request asks Run for a refresh. The caller holds mu.
func (m *Manager) request() <-chan struct{} {
	if m.pending == nil {
		m.pending = make(chan struct{})
	}
	wait.Signal(m.wake)
	return m.pending
}

// Start acquires the sets of the policies and those that the kernel has from a former agent.
// A failure is a warning: names without an identity are denied, and Run tries again.
func (m *Manager) Start(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	inUse, unread := m.NamesInUse()
	sets := foreseen(m.current(), nil)
	for id := range inUse {
		if selectors := m.SelectorsOf(id); selectors != nil {
			sets[keyOf(selectors)] = selectors
		}
	}
	m.report(errors.Join(unread, m.acquire(ctx, sets)))
}

// Run refreshes names and releases unused identities until ctx ends.
func (m *Manager) Run(ctx context.Context) {
	m.setPrompt(true)
	defer m.setPrompt(false)
	sweeps := time.NewTicker(sweepEvery)
	defer sweeps.Stop()
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-sweeps.C:
			if retry == nil { // otherwise the proxy may still have sets that were withdrawn
				m.report(m.sweep())
			}
			continue
		case <-m.wake:
		case <-retry:
		}
		err := m.refresh(ctx)
		if retry = nil; err != nil {
			retry = time.After(retryAfter)
		}
		m.setPrompt(err == nil)
		m.report(err)
	}
}

// refresh acquires the sets that the selectors and the known names need, and gives them to the proxy.
func (m *Manager) refresh(ctx context.Context) error {
	m.mu.Lock()
	if m.pending != nil {
		defer close(m.pending)
		m.pending = nil
	}
	m.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	names, unread := m.Names(ctx)
	return errors.Join(unread, m.acquire(ctx, foreseen(m.current(), names)), m.PushNames(ctx))
}

func (m *Manager) report(err error) {
	if err == nil {
		m.warnings.Clear(codeNames, "")
		return
	}
	cause, _, _ := strings.Cut(err.Error(), "\n")
	m.warnings.Set(health.Warning{Code: codeNames, Breaks: health.BreaksPods,
		Text: "the identities of DNS names are out of date, so rules with toFQDNs may allow too little: " + cause,
		Next: "weir fqdn list shows the selectors that have an identity; the agent tries again"})
}
