package hostpolicy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/pkg/workload/tables"
)

const (
	slotGroup = "node"
	retry     = time.Second // after a failure, during the grace, while an object is lost, and before a withdrawal
)

var errWithdrawing = errors.New("the former host policy is not withdrawn yet")

// Mode is the setting host-policy.
type Mode string

// The modes.
const (
	Off     Mode = "off"
	Audit   Mode = "audit"
	Enforce Mode = "enforce"
)

// On reports whether the mode needs the programs.
func (m Mode) On() bool { return m == Audit || m == Enforce }

// Settings of host policy.
type Settings struct {
	Mode       Mode
	Grace      time.Duration // for which the node's first host policy only audits
	Node       string        // name of this node
	DataDir    string
	TunnelPort uint16 // 0: no tunnel
	// EncryptionPort is the first of WireGuard's two ports; 0: none.
	EncryptionPort uint16
	// EgressPort is the UDP port of the tunnel to egress gateways; 0: none.
	EgressPort uint16
	// Chained says that another plugin owns the network, so the mode must stay Off.
	Chained bool
}

// words is lxcmap.Config.
type words interface {
	Policy(id uint16) (slot, revision uint32, err error)
	SetPolicy(id uint16, slot, revision uint32) error
	NextRevision() uint32
	Host() (lxcmap.Host, error)
	SetHost(lxcmap.Host) error
}

// slots is policymap.Slots.
type slots interface {
	Adopt(number uint32, group string) error
	Acquire(group string, version uint64, want []policymap.Line) (uint32, error)
	Update(number uint32, group string, version uint64, want []policymap.Line) (uint32, error)
	Release(number uint32, group string) error
}

// programs is Programs.
type programs interface {
	Attach(ctx context.Context, tunnelPort uint16) (changed bool, err error)
}

// Config of an Enforcer. All fields but Addresses, Root, Restored and Unsupported are required.
type Config struct {
	Settings
	Log      *slog.Logger
	Warnings *health.Registry
	Policies *repository.Repository
	Tables   *tables.Tables
	Lost     func(labels.LabelArray) error // says that an object which may select these labels cannot be read
	Words    words
	Slots    slots
	Programs programs

	Addresses *ipcache.IPCache // nil: connections from before a boot's first agent are not judged
	Root      bpf.Root         // of Programs
	Restored  *Restored        // nil: the start waits for no source, so nothing is stored for Restore; needs Addresses

	Unsupported bool // the kernel has no netfilter programs; every mode then works like Off
}

// Enforcer keeps the node's policy in the kernel. It is safe for concurrent use.
type Enforcer struct {
	Config
	again     chan struct{} // Run should try again soon
	rewritten chan struct{} // the snapshot may be out of date
	unjudged  atomic.Bool   // bootMarker exists

	mu            sync.Mutex
	running       bool
	record, saved record
	slot          uint32          // in force; 0: none
	state         policy.MapState // of the slot; nil: not known
	flags         lxcmap.Host
	unselected    time.Time // since then no policy selects the node, which still has one; zero: not so
	attached      bool      // by the last attempt
	everAttached  bool
	restored      bool  // the programs of Restore still run
	failure       error // of the last attempt to write the policy
}

// New takes the slot of the last agent over. Call it before unadopted slots are released. With
// the mode off, the caller has called Detach.
func New(cfg Config) (*Enforcer, error) {
	e := &Enforcer{Config: cfg}
	slot, _, err := e.Words.Policy(lxcmap.NodeID)
	if err != nil {
		return nil, err
	}
	if !e.Mode.On() {
		_ = os.Remove(e.file()) // if it stays, the next host policy has no grace
	}
	if e.Restored == nil {
		_ = os.Remove(e.snapshotPath()) // nothing would keep it up to date
	}
	if !e.Mode.On() || e.Unsupported {
		e.Mode = Off
		e.Policies.ObserveObjects(e.warnOff)
		if slot == 0 {
			return e, nil
		}
		return e, e.withdraw()
	}
	e.again, e.rewritten = make(chan struct{}, 1), make(chan struct{}, 1)
	e.adoptRestored()
	if e.flags, err = e.Words.Host(); err != nil {
		return nil, err
	}
	e.load()
	if err := e.detectBoot(); err != nil {
		return nil, err
	}
	e.Policies.ObserveNode(e.changed, e.enforced)
	if slot == 0 {
		return e, nil
	}
	if e.Slots.Adopt(slot, slotGroup) != nil { // it denies everything, but could get the policy of a pod
		return e, e.Words.SetPolicy(lxcmap.NodeID, 0, e.Words.NextRevision())
	}
	e.slot = slot
	return e, nil
}

// Start writes the policy and attaches the programs. Call it when the sources are read and all
// identities are known. A failure becomes a warning, and Run or Repair tries again.
func (e *Enforcer) Start(ctx context.Context) {
	if !e.Mode.On() {
		return
	}
	e.mu.Lock()
	e.running = true
	e.update()
	e.mu.Unlock()
	e.attach(ctx)
	e.judgeBootConnections(ctx)
}

// Run follows the node's labels and the grace until ctx ends.
func (e *Enforcer) Run(ctx context.Context) {
	if !e.Mode.On() {
		return
	}
	if e.Restored != nil {
		var saving sync.WaitGroup
		defer saving.Wait()
		saving.Go(func() { e.keepSnapshot(ctx) })
	}
	defer func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.running = false
	}()
	for {
		_, _, relabelled, _ := e.Tables.Nodes.GetWatch(e.Tables.DB.ReadTxn(), tables.NodeByName.Query(e.Node))
		e.mu.Lock()
		e.update()
		e.mu.Unlock()
		var soon <-chan time.Time
		for waiting, again := true, e.again; waiting; {
			select {
			case <-ctx.Done():
				return
			case <-again:
				soon, again = time.After(retry), nil
			case <-soon:
				waiting = false
			case <-relabelled:
				waiting = false
			}
		}
	}
}

// changed hears of every change of policies and identities.
func (e *Enforcer) changed(affected func(labels.LabelArray) bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.running && affected(types.NodeLabels(e.record.Labels)) {
		e.update()
	}
}

// enforced returns an error while the kernel may have a former policy.
func (e *Enforcer) enforced() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.failure == nil && !e.unselected.IsZero() {
		return errWithdrawing
	}
	return e.failure
}

// Enforces reports whether the kernel has the present policy, and does not only audit it.
func (e *Enforcer) Enforces() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.Mode == Enforce && e.running && e.attached && e.failure == nil && !e.flags.Audit
}

// subject returns the node with its last known labels. e.mu is held.
func (e *Enforcer) subject() policy.Subject {
	if row, _, ok := e.Tables.Nodes.Get(e.Tables.DB.ReadTxn(), tables.NodeByName.Query(e.Node)); ok {
		e.record.Labels = map[string]string{}
		maps.Copy(e.record.Labels, row.Labels)
	}
	return policy.Subject{Identity: identity.ReservedHost, Labels: types.NodeLabels(e.record.Labels), TunnelPort: e.TunnelPort, EncryptionPort: e.EncryptionPort, EgressPort: e.EgressPort}
}

// update brings the kernel, the record and the warnings up to date. e.mu is held.
func (e *Enforcer) update() {
	e.failure = e.write(e.subject())
	e.warn(e.save())
}

func (e *Enforcer) write(node policy.Subject) error {
	answer, err := e.Policies.Resolve(node)
	if err != nil {
		return err
	}
	lost := e.Lost(node.Labels)
	switch {
	case answer.Policy.Governs() || lost != nil || !e.flags.On:
		e.unselected = time.Time{}
	case e.unselected.IsZero():
		e.unselected = time.Now()
	}
	switch {
	case lost != nil && e.flags.On: // only the mode may change
		return errors.Join(lost, e.store(e.slot, e.wanted()))
	case !e.unselected.IsZero() && time.Since(e.unselected) < retry:
		return nil // a selector and the node's label may change together, but they arrive one after the other
	case !answer.Policy.Governs():
		return errors.Join(lost, e.withdraw())
	case e.state != nil && maps.Equal(e.state, answer.State):
		return errors.Join(lost, e.store(e.slot, e.wanted()))
	}
	return errors.Join(lost, e.fill(answer))
}

// fill puts a policy in force. It changes the present slot in place where that is safe.
func (e *Enforcer) fill(answer repository.Resolved) (err error) {
	old, slot, lines := e.slot, uint32(0), endpoint.KernelLines(answer.State)
	if old == 0 {
		slot, err = e.Slots.Acquire(slotGroup, answer.Revision, lines)
	} else {
		slot, err = e.Slots.Update(old, slotGroup, answer.Revision, lines)
	}
	if err != nil {
		e.state = nil // a part of the change may be in the slot
		return err
	}
	e.slot, e.state, e.flags = slot, answer.State, e.wanted()
	err = e.rewrite() // the same slot needs a new revision too
	if slot != old {
		err = errors.Join(err, e.release(old))
	}
	return err
}

// wanted returns the flags for a node that a policy selects.
func (e *Enforcer) wanted() lxcmap.Host {
	grace := e.record.inGrace(time.Now(), e.Grace)
	return lxcmap.Host{On: true, Audit: grace || e.Mode == Audit}
}

// store puts a slot and flags in force, unless they are.
func (e *Enforcer) store(slot uint32, flags lxcmap.Host) error {
	if slot == e.slot && flags == e.flags {
		return nil
	}
	e.slot, e.flags = slot, flags
	return e.rewrite()
}

// rewrite stores the word, then the flags. The second revision makes the flows be judged again
// that passed between the two.
func (e *Enforcer) rewrite() error {
	return errors.Join(e.stamp(), e.Words.SetHost(e.flags), e.stamp())
}

func (e *Enforcer) stamp() error {
	wait.Signal(e.rewritten)
	return e.Words.SetPolicy(lxcmap.NodeID, e.slot, e.Words.NextRevision())
}

// withdraw clears the flags, then the word, and frees the slot.
func (e *Enforcer) withdraw() error {
	if e.Mode.On() && !e.flags.On && e.slot == 0 {
		return nil
	}
	old := e.slot
	e.slot, e.state, e.flags, e.unselected = 0, nil, lxcmap.Host{}, time.Time{}
	return errors.Join(e.Words.SetHost(e.flags), e.stamp(), e.release(old))
}

func (e *Enforcer) release(slot uint32) error {
	if slot == 0 {
		return nil
	}
	return e.Slots.Release(slot, slotGroup)
}

// attach reports whether an attached program had gone. It holds no lock during a load, because
// changes of identities would wait for it.
func (e *Enforcer) attach(ctx context.Context) (removed bool) {
	if e.keepsRestored(ctx) {
		return false
	}
	changed, err := e.Programs.Attach(ctx, e.TunnelPort)
	e.mu.Lock()
	defer e.mu.Unlock()
	// Former programs may have judged by former maps, and the last agent may have died before it wrote a revision.
	if (changed || !e.attached) && e.flags.On {
		err = errors.Join(err, e.stamp())
	}
	if err == nil && !e.attached {
		err = e.forgetRestored()
	}
	e.tell("programs", "the host policy may not be enforced", "use a kernel with CONFIG_NETFILTER_BPF_LINK and BTF; the agent tries again by itself", err)
	removed, e.attached = changed && e.everAttached, err == nil
	e.everAttached = e.everAttached || e.attached
	return removed
}

// Repair is the step of pkg/datapath/upkeep for the programs, the word and the flags. Call it only after Start.
func (e *Enforcer) Repair(ctx context.Context, _ upkeep.Scope, r *upkeep.Result) error {
	if e.Unsupported {
		return nil
	}
	if e.attach(ctx) {
		r.Note(upkeep.Program, "a program of host policy was removed from its hook")
	}
	e.judgeBootConnections(ctx)
	e.mu.Lock()
	defer e.mu.Unlock()
	slot, _, err1 := e.Words.Policy(lxcmap.NodeID)
	flags, err2 := e.Words.Host()
	if err := errors.Join(err1, err2); err != nil || slot == e.slot && flags == e.flags {
		return err
	}
	r.Note(upkeep.EndpointConf, "the policy slot or the flags of the node were changed")
	return e.rewrite()
}

// View is the node as the subject of a question.
type View struct {
	Policy *policy.SelectorPolicy // nil: the node is not judged
	Audit  bool
	Reason string // why a policy that selects the node is not asked
}

// View returns the policy of the node that is in force.
func (e *Enforcer) View() (View, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.running { // Run may not have heard of new labels yet
		e.update()
	}
	node := e.subject()
	switch _, policies := e.Policies.Policies(); {
	case !policy.SelectsNode(policies, node.Labels):
		return View{}, nil
	case e.Unsupported:
		return View{Reason: "a host policy selects the node, but it is not enforced, because " + unsupported}, nil
	case !e.Mode.On():
		return View{Reason: "a host policy selects the node, but the agent runs with --host-policy=off"}, nil
	}
	answer, err := e.Policies.Resolve(node)
	if err != nil {
		return View{}, fmt.Errorf("resolve the host policy: %w", err)
	}
	return View{Policy: answer.Policy, Audit: e.flags.Audit}, nil
}
