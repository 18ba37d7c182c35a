package endpointmanager

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/id"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/util/fault"
	"github.com/weirnet/weir/pkg/util/wait"
)

// remover is endpoint/regenerator: it removes endpoints from the kernel, and takes over
// those that an earlier agent left there.
type remover interface {
	Remove(ctx context.Context, e *endpoint.Endpoint, free func()) error
	Adopt(e *endpoint.Endpoint) error
}

// resumer is endpoint/metadata: it keeps the labels of restored endpoints up to date. It
// replaces the labels of a record only after the channel is closed.
type resumer interface {
	Resume(e *endpoint.Endpoint, built <-chan struct{})
}

// linkChecker says whether the host side of an endpoint's link still exists.
type linkChecker interface {
	LinkExists(l endpoint.Link) (bool, error)
}

// Config is what a Manager needs. All fields are required.
type Config struct {
	Logger   *slog.Logger
	Endpoint endpoint.Config // for every endpoint; Observe is set by the manager
	Remover  remover
	Metadata resumer
	Links    linkChecker
}

// DuplicateError says that a request conflicts with an existing endpoint.
type DuplicateError struct {
	What  string // "container interface", "host interface" or "address"
	Value string
	ID    uint16 // of the endpoint that has it
}

// Error names the value and its owner.
func (e *DuplicateError) Error() string {
	return fmt.Sprintf("%s %s belongs to endpoint %d; delete that endpoint first", e.What, e.Value, e.ID)
}

// Manager is the registry of an agent's endpoints.
type Manager struct {
	cfg Config
	log *slog.Logger
	obs observers

	closed atomic.Bool

	mu   sync.RWMutex
	pool id.Pool
	byID map[uint16]*entry
	refs map[string]uint16 // attachments and addresses, in the form of id.Ref, and host interfaces
	gone map[uint16]bool   // marked by the last sweep
}

// entry is one registered endpoint. ep is nil until its record is on disk.
type entry struct {
	id    uint16
	link  endpoint.Link
	pod   endpoint.Pod
	ep    *endpoint.Endpoint
	err   error         // why ep stayed nil
	ready chan struct{} // closed when ep or err is set

	deleting chan struct{} // holds one element while somebody deletes the endpoint
}

func newEntry(n uint16, l endpoint.Link, p endpoint.Pod) *entry {
	return &entry{id: n, link: l, pod: p, ready: make(chan struct{}), deleting: make(chan struct{}, 1)}
}

// New returns an empty registry.
func New(cfg Config) *Manager {
	m := &Manager{
		cfg: cfg, log: cfg.Logger, byID: map[uint16]*entry{},
		refs: map[string]uint16{}, gone: map[uint16]bool{},
	}
	m.cfg.Endpoint.Observe = m.obs.tell
	return m
}

// Create registers an endpoint for a link, and writes its record. If the same request
// (attachment, link, pod) was made before, it returns the existing endpoint, with created
// false. If the attachment has a new link and the former link is gone, the endpoint is
// replaced and keeps its settings; if the former link still exists, Create fails with a
// DuplicateError. Other errors: id.ErrExhausted, or a record that cannot be written.
// After an error nothing is left of a new endpoint.
func (m *Manager) Create(ctx context.Context, spec endpoint.Spec) (e *endpoint.Endpoint, created bool, err error) {
	for {
		en, created, err := m.reserve(spec)
		if err != nil {
			return nil, false, err
		}
		if created {
			e, err := m.begin(en, spec)
			return e, err == nil, err
		}
		select {
		case <-en.ready:
		case <-ctx.Done():
			return nil, false, ctx.Err()
		}
		if en.ep == nil {
			return nil, false, en.err
		}
		old := en.ep.Row()
		reason := "its interface is gone, and a new one is attached"
		switch same := sameLink(old.Link, spec.Link); {
		case !old.State.Alive():
			reason = "deleted"
		case same && samePod(old.Pod, spec.Pod):
			return en.ep, false, m.NoteNetwork(en.ep, spec.Network)
		case same || !m.missing(en.ep):
			return nil, false, &DuplicateError{"container interface", spec.Attachment(), old.ID}
		}
		if err := m.Delete(ctx, en.ep, reason); err != nil {
			return nil, false, fmt.Errorf("the former endpoint of container interface %s: %w", spec.Attachment(), err)
		}
		if samePod(old.Pod, spec.Pod) {
			spec.Settings = old.Settings
		}
	}
}

// begin makes the endpoint of a new entry.
func (m *Manager) begin(en *entry, spec endpoint.Spec) (*endpoint.Endpoint, error) {
	spec.ID = en.id
	var e *endpoint.Endpoint
	err := fault.Around(fault.Station, string(regeneration.StationCreated), func() (err error) {
		e, err = endpoint.New(m.cfg.Endpoint, spec)
		return err
	})
	if err != nil {
		m.unregister(en)
	}
	m.mu.Lock()
	en.ep, en.err = e, err
	m.mu.Unlock()
	close(en.ready)
	if err != nil {
		return nil, err
	}
	e.Enter(regeneration.StationAPIAccept, "")(nil)
	e.Enter(regeneration.StationCreated, "")(nil)
	return e, nil
}

// sameLink reports whether two descriptions are of one pair with the same addresses.
func sameLink(a, b endpoint.Link) bool {
	return a.HostInterface == b.HostInterface && a.IfIndex == b.IfIndex && a.IPv4 == b.IPv4 && a.IPv6 == b.IPv6
}

// samePod reports whether a request names the pod of an endpoint. A field that is empty
// on one side does not count as a difference.
func samePod(old, p endpoint.Pod) bool {
	return old.Name == p.Name && (old.Namespace == p.Namespace || old.Namespace == "") && (old.UID == p.UID || old.UID == "" || p.UID == "")
}

// NoteNetwork records the CNI network of an endpoint that has none yet. If it has a
// different one, NoteNetwork returns a DuplicateError.
func (m *Manager) NoteNetwork(e *endpoint.Endpoint, network string) error {
	have := e.Row().Network
	switch {
	case network == "" || network == have:
		return nil
	case have != "":
		return &DuplicateError{"container interface", e.Row().Attachment() + " of network " + have, e.ID}
	}
	return e.Update(func(t *endpoint.Turn) { t.Row.Network = network })
}

// reserve takes a number and the keys for a link, or finds the entry of the same
// attachment.
func (m *Manager) reserve(spec endpoint.Spec) (*entry, bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if owner, taken := m.refs[attachmentRef(spec.Link)]; taken {
		return m.byID[owner], false, nil
	}
	if err := m.linkFree(spec.Link); err != nil {
		return nil, false, err
	}
	n, err := m.pool.Take()
	if err != nil {
		return nil, false, err
	}
	en := newEntry(n, spec.Link, spec.Pod)
	m.index(en)
	return en, true, nil
}

// linkFree refuses an interface or address that another endpoint has. Two endpoints on
// one interface would remove each other's programs.
func (m *Manager) linkFree(l endpoint.Link) error {
	if owner, taken := m.refs[hostRef(l)]; taken {
		return &DuplicateError{"host interface", l.HostInterface, owner}
	}
	for _, a := range l.Addrs() {
		if owner, taken := m.refs[addrRef(a)]; taken {
			return &DuplicateError{"address", a.String(), owner}
		}
	}
	return nil
}

func (m *Manager) index(en *entry) {
	m.byID[en.id] = en
	m.refs[attachmentRef(en.link)], m.refs[hostRef(en.link)] = en.id, en.id
	for _, a := range en.link.Addrs() {
		m.refs[addrRef(a)] = en.id
	}
}

// unregister forgets an endpoint and frees its number. It may be repeated.
func (m *Manager) unregister(en *entry) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.byID[en.id] != en {
		return
	}
	delete(m.byID, en.id)
	delete(m.gone, en.id)
	delete(m.refs, attachmentRef(en.link))
	delete(m.refs, hostRef(en.link))
	for _, a := range en.link.Addrs() {
		delete(m.refs, addrRef(a))
	}
	m.pool.Free(en.id)
}

// deleteAttempts is how often Delete tries before it leaves the rest to the sweep.
const deleteAttempts = 3

// Delete deletes an endpoint and returns when nothing of it is left. It cancels a running
// creation or build. If another deletion of the endpoint is running, it waits for that
// one. After an error the endpoint stays in the state disconnecting, and the next Sweep
// or the next agent continues.
func (m *Manager) Delete(ctx context.Context, e *endpoint.Endpoint, reason string) error {
	en := m.entryOf(e)
	if en == nil {
		return nil // deleted already
	}
	e.BeginDelete(reason)
	select {
	case en.deleting <- struct{}{}:
		defer func() { <-en.deleting }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if m.entryOf(e) == nil {
		return nil // somebody else was faster
	}
	var err error
	for i := range deleteAttempts {
		if err = m.cfg.Remover.Remove(ctx, e, func() { m.unregister(en) }); err == nil {
			break
		}
		m.log.Warn("Endpoint not removed", endpoint.LogEndpointID, e.ID, endpoint.LogError, err, "attempt", i+1)
		if !wait.Sleep(ctx, 50*time.Millisecond<<i) {
			return errors.Join(err, ctx.Err())
		}
	}
	if err != nil {
		return fmt.Errorf("%w; the next sweep will try again", err)
	}
	e.FinishDelete()
	return nil
}

func (m *Manager) entryOf(e *endpoint.Endpoint) *entry {
	m.mu.RLock()
	defer m.mu.RUnlock()
	if en := m.byID[e.ID]; en != nil && en.ep == e {
		return en
	}
	return nil
}

// Close ends the goroutines of all endpoints. Kernel and records stay.
func (m *Manager) Close() {
	m.closed.Store(true)
	for _, e := range m.List() {
		e.Close()
	}
}

// PolicyChanged tells every endpoint of a new revision of the repository.
// affected says whether the change concerns endpoints of a label set; nil: all.
// wait returns when all affected endpoints enforce the revision. If the build of one
// fails, this is logged, and wait does not wait for it.
func (m *Manager) PolicyChanged(affected func(labels.LabelArray) bool, revision uint64) (wait func(context.Context)) {
	var hit []*endpoint.Endpoint
	for _, e := range m.List() {
		if e.PolicyChanged(affected, revision) {
			hit = append(hit, e)
		}
	}
	return func(ctx context.Context) {
		for _, e := range hit {
			if err := e.WaitForPolicyRevision(ctx, revision); err != nil {
				m.log.Warn("A policy change is not in force on all endpoints", endpoint.LogError, err)
			}
		}
	}
}

// WaitForPolicyRevision returns when every endpoint enforces the revision. The error
// names each endpoint that does not; it is context.Canceled after Close.
func (m *Manager) WaitForPolicyRevision(ctx context.Context, revision uint64) error {
	var errs []error
	for _, e := range m.List() {
		errs = append(errs, e.WaitForPolicyRevision(ctx, revision))
	}
	if m.closed.Load() { // a closed endpoint ends its wait, but its policy stays in the kernel
		return context.Canceled
	}
	return errors.Join(errs...)
}

// WaitForPrefixes returns when the endpoint map has the wanted prefix identity of each address.
func (m *Manager) WaitForPrefixes(ctx context.Context, wanted func(netip.Addr) identity.NumericIdentity) error {
	for _, e := range m.List() {
		_, _ = e.Wait(ctx, func(r *endpoint.Row) bool { // fails also for an endpoint that is deleted
			return !r.State.Alive() || !e.Replaceable(r) || r.PrefixIdentities == [2]identity.NumericIdentity{wanted(r.IPv4), wanted(r.IPv6)}
		})
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("waiting for the prefix identities of endpoint %d: %w", e.ID, err)
		}
	}
	return nil
}

// Select returns the names of the endpoints for whose labels the function returns true.
func (m *Manager) Select(is func(labels.LabelArray) bool) (names []string) {
	for _, e := range m.labelled(is) {
		names = append(names, e.Row().Who())
	}
	return names
}

// BuildAgain builds the endpoints again for whose labels the function returns true, after
// their policy has become readable.
func (m *Manager) BuildAgain(is func(labels.LabelArray) bool) {
	for _, e := range m.labelled(is) {
		e.Regenerate(regeneration.LevelPolicy, "an object that selects it can be read again")
	}
}

func (m *Manager) labelled(is func(labels.LabelArray) bool) (out []*endpoint.Endpoint) {
	for _, e := range m.List() {
		if r := e.Row(); r.State.Alive() && is(r.Labels) {
			out = append(out, e)
		}
	}
	return out
}

// AddressChanged tells the endpoint with an address the new prefix identity of this
// address.
func (m *Manager) AddressChanged(addr netip.Addr, prefix identity.NumericIdentity) {
	if e := m.ByAddr(addr); e != nil {
		e.SetPrefix(addr, prefix)
	}
}
