package ingest

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/weirnet/weir/internal/objects"
	"github.com/weirnet/weir/pkg/filesource/lastgood"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
)

// Request says what a Commit takes beside the changes of the API server.
type Request struct {
	// Look returns the changes of the folders, without the files that have an object for which
	// mustWait is true; that may be nil. Without Look the folders stay as they are.
	Look func(mustWait func(*objects.Object) bool) *Batch
	// AllOrNothing lets no change pass while another one waits for label keys.
	AllOrNothing bool
	// Accept gives up the lost objects of the API server.
	Accept bool
}

// transaction is one attempt to put changes in force.
type transaction struct {
	folders    *Batch                   // nil: they stay
	server     map[string]*storedObject // see storedObjects.judge
	unknown    time.Time                // of the API server
	references rows
}

// Commit puts the pending changes in force. The first one that succeeds starts the pipeline. If
// changes cannot be stored, the former state stays in force; call it again then.
func (p *Pipeline) Commit(r Request) error {
	changes, versions, done := p.inbox.take()
	defer done()

	for path, text := range changes {
		p.server.pending[path] = &pendingText{text: text}
	}
	if r.Accept {
		p.reconsiderLost()
	}
	p.takeReferences()
	p.newStatus = p.newStatus || r.Look != nil || len(p.server.pending) > 0 || p.Blocked()

	p.waiting = nil
	err := p.attempt(p.prepare(r, nil))
	if err == nil {
		p.versions = versions
	}
	if p.started && p.waiting != nil && !r.AllOrNothing {
		err = p.attempt(p.prepare(r, p.waiting.concerns))
	}

	if p.started && err != nil {
		p.commitReferences()
	}
	p.renewBlockers()
	return err
}

// Follow is Commit after a signal of Changed. It uses the request only while changes are blocked,
// and tries these again only if the policies of the API server have changed.
func (p *Pipeline) Follow(r Request) error {
	switch {
	case !p.Blocked():
		return p.Commit(Request{})
	case p.inbox.hasChanges():
		return p.Commit(r)
	}
	p.takeReferences()
	p.commitReferences()
	return nil
}

// Blocked reports whether changes wait for label keys or for the disk.
func (p *Pipeline) Blocked() bool { return p.waiting != nil || p.unstored != nil }

// NeedsRetry reports whether a later Commit may do more, even without a signal of Changed.
func (p *Pipeline) NeedsRetry() bool {
	return p.Blocked() || len(p.unpublished) > 0 || !p.server.unknown.IsZero()
}

// Waiting returns the reason why changes wait for the identities of pods, or nil.
func (p *Pipeline) Waiting() *KeysError { return p.waiting }

// CanStartAsStored reports whether the first Commit was blocked, and the agent can go on without it.
func (p *Pipeline) CanStartAsStored() bool { return !p.started && p.Blocked() && p.allKnown() }

// StartAsStored puts the versions of the last agent in force.
func (p *Pipeline) StartAsStored() error {
	p.newStatus = true
	p.keys.assume(p.policies.namedKeys())
	return p.publish(nil, p.findLost(&p.folders, p.server.troubled, p.server.unknown))
}

func (p *Pipeline) takeReferences() {
	changed := p.workloads.takeReferences()
	if p.started {
		maps.Copy(p.references, changed)
		return
	}
	delta, _ := p.policies.stage(nil, changed) // the stored policies start with the present references
	p.queue(delta)
}

// reconsiderLost makes the lost objects of the API server pending.
func (p *Pipeline) reconsiderLost() {
	p.inbox.mu.Lock()
	defer p.inbox.mu.Unlock()
	for path, s := range p.server.troubled {
		kind, key := ObjectAt(path)
		if text, exists := p.inbox.texts[kind][key]; exists && s.isLost() {
			p.server.pending[path] = &pendingText{text: &text}
		}
	}
}

// prepare gathers the pending changes, except those for which mustWait is true; it may be nil.
func (p *Pipeline) prepare(r Request, mustWait func(*objects.Object) bool) (t transaction) {
	if r.Look != nil {
		t.folders = r.Look(mustWait)
	}
	if mustWait == nil {
		mustWait = func(*objects.Object) bool { return false }
	}

	t.references = p.readyReferences(mustWait)
	t.server = p.server.judge(mustWait, r.Accept, p.cfg.Now())
	t.unknown = p.server.unknown
	if !t.unknown.IsZero() && (r.Accept || p.serverIsWhole(t.server)) {
		t.unknown = time.Time{}
	}
	return t
}

func (p *Pipeline) readyReferences(mustWait func(*objects.Object) bool) rows {
	ready := maps.Clone(p.references)
	maps.DeleteFunc(ready, func(id string, row any) bool { return mustWait(&objects.Object{ID: id, Value: row}) })
	return ready
}

// serverIsWhole reports whether all objects of the API server can be seen after a change.
func (p *Pipeline) serverIsWhole(next map[string]*storedObject) bool {
	for _, s := range p.server.troubledAfter(next) {
		if s.state != source.StateHeld && s.state != source.StateGone {
			return false
		}
	}
	return !slices.ContainsFunc(p.cfg.Kinds(), func(k source.Kind) bool { return k.Problem != "" })
}

// commitReferences lets the policies in force follow their references while other changes are blocked.
func (p *Pipeline) commitReferences() {
	waiting, unstored := p.waiting, p.unstored
	release := p.release
	mustWait := func(o *objects.Object) bool { return waiting != nil && waiting.concerns(o) }
	if ready := p.readyReferences(mustWait); len(ready) > 0 {
		p.release = nil
		_ = p.attempt(transaction{references: ready, unknown: p.server.unknown}) // they stay pending
		if p.release != nil {
			p.release()
		}

		p.waiting, p.unstored = waiting, unstored
		p.release = release
	}
}

// attempt does what must come before a change is in force: the identities get the keys that its
// policies name, the kernel gets their prefixes, and it is stored. After an error nothing has changed.
func (p *Pipeline) attempt(t transaction) error {
	folders := &p.folders
	files := p.server.files(t.server)
	var shared map[string]string // of the workloads; nil: as in the index
	references := t.references
	if t.folders != nil {
		folders = t.folders
		files = append(files, t.folders.Files...)
		references, shared = p.workloads.preview(t.folders.Files)
		for id, row := range t.references {
			if _, newer := references[id]; !newer {
				references[id] = row
			}
		}
	}

	lostBefore := p.findLost(&p.folders, p.server.troubled, p.server.unknown)
	sharedBefore := p.policies.shared(nil)
	delta, undo := p.policies.stage(p.policies.resolve(files, isPolicyInput, nil), references)
	lost := p.findLost(folders, p.server.troubledAfter(t.server), t.unknown)

	keys := p.policies.namedKeys()
	if len(lost) > 0 { // they may name any of the keys
		keys = union(keys, p.keys.current)
	}
	var changed []*policytypes.Policy
	for _, v := range delta {
		changed = append(changed, v.old...)
		changed = append(changed, v.now...)
	}
	if err := p.gainKeys(keys, changed, len(lostBefore) > 0, len(lost) > 0); err != nil {
		undo()
		return err
	}

	release, err := p.holdPrefixes(changed)
	if p.release != nil {
		p.release()
	}
	if err == nil {
		err = p.store(t, keys, shared, sharedBefore)
	}
	if err != nil && p.unstored == nil {
		p.cfg.Logger.Error("Changes of the sources cannot be stored, so they do not come into force", "error", err)
	}

	wasBlocked := p.unstored != nil && t.folders == nil && len(t.server) == 0
	p.unstored = err
	p.release = release
	if err != nil {
		undo()
		return err
	}
	p.release = nil
	defer release()

	p.server.accept(t.server)
	p.server.unknown = t.unknown
	maps.DeleteFunc(p.references, func(id string, _ any) bool {
		_, done := references[id]
		return done
	})
	if len(p.references) == 0 {
		p.references = rows{} // an emptied map keeps its room, and is slow to walk
	}

	var workloads []File
	if t.folders != nil {
		p.folders = *t.folders
		workloads = t.folders.Files
		p.folders.Files = nil
		t.folders.Committed()
	}

	p.queue(delta)
	err = p.publish(workloads, lost)
	if err == nil && len(lost) == 0 && p.waiting == nil && !wasBlocked {
		p.keys.release(p.policies.namedKeys())
	}
	return err
}

func (p *Pipeline) holdPrefixes(changed []*policytypes.Policy) (release func(), err error) {
	if repository, mayShare := p.cfg.Repository.(sharingRepository); mayShare {
		release, err = repository.Hold(changed)
		if err != nil {
			err = &PrefixError{err}
		}
		return release, err
	}
	return p.cfg.Repository.HoldPrefixes(changed), nil
}

// PrefixError says that a change is not stored yet, because it waits for the ipcache.
type PrefixError struct{ error }

// store writes a change to the disk. If only objects of the API server change, the rest of the index is not written.
func (p *Pipeline) store(t transaction, keys []string, sharedWorkloads, sharedBefore map[string]string) error {
	store := p.cfg.Store
	entries, err := p.server.store(t.server, store)
	if err != nil {
		return err
	}

	gateways := takeGateways(entries)
	index := *store.Index()
	shared := p.policies.shared(nil)
	if t.folders == nil && len(gateways) == 0 && t.unknown.Equal(p.server.unknown) && slices.Equal(keys, index.Keys) && maps.Equal(shared, sharedBefore) {
		return store.Amend(source.Kubernetes, entries)
	}

	if sharedWorkloads == nil {
		_, sharedWorkloads = p.workloads.preview(nil)
	}
	maps.Copy(shared, sharedWorkloads)

	known := index.Sources[source.Kubernetes]
	index.Boot = p.cfg.Boot
	index.Keys = keys
	index.Shared = shared
	index.Sources = map[string]*lastgood.Source{}
	index.API = map[string]*lastgood.File{}
	if err := cmp.Or(t.folders, &p.folders).Store(&index); err != nil {
		return err
	}

	if p.cfg.Kinds != nil {
		if known == nil || !known.Unknown.Equal(t.unknown) || len(entries) > 0 {
			known = known.With(entries)
			known.Unknown = t.unknown
		}
		index.Sources[source.Kubernetes] = known

		if kept := (&lastgood.Source{Files: p.storedGateways()}).With(gateways); len(kept.Files) > 0 {
			index.Sources[gatewaySource] = kept
		}
	}

	if store.Is(&index) {
		return nil
	}
	return store.Commit(&index)
}

// queue adds changed policies to those that the repository lacks.
func (p *Pipeline) queue(delta map[string]versions) {
	for id, v := range delta {
		if earlier, ok := p.unpublished[id]; ok {
			v.old = earlier.old
		}
		p.unpublished[id] = v
	}
}

// publishAtOnce gives the repository all changed policies in one revision, and reports whether that has worked.
func (p *Pipeline) publishAtOnce() bool {
	repository, takesBatches := p.cfg.Repository.(batchRepository)
	if !takesBatches || len(p.unpublished) == 0 {
		return false
	}

	changes := make(map[string][]*policytypes.Policy, len(p.unpublished))
	for id, v := range p.unpublished {
		changes[id] = v.now
	}
	_, err := repository.ReplaceAll(changes)
	return err == nil // otherwise the single calls tell which object fails
}

// publish puts stored changes in force: policies first, so that a pod never appears before the
// policy of the same change.
func (p *Pipeline) publish(workloads []File, lost []Lost) error {
	found := p.beginRecovery(lost)

	var errs []error
	var trail []trailEntry
	failed := map[string]versions{}
	isPublished := p.publishAtOnce()
	for _, deletions := range []bool{false, true} {
		for id, v := range p.unpublished {
			var err error
			switch {
			case (len(v.now) == 0) != deletions:
				continue
			case isPublished:
			case deletions:
				_, err = p.cfg.Repository.DeleteByResource(id)
			default:
				_, err = p.cfg.Repository.ReplaceByResource(id, v.now)
			}

			if err != nil {
				errs = append(errs, err)
				failed[id] = v
			} else if named := slices.Concat(v.now, v.old); len(named) > 0 {
				trail = append(trail, trailEntry{named[0].Resource.File, named[0].Resource.String(), deletions})
			}
		}
	}
	p.unpublished = failed

	w := p.workloads
	w.mu.Lock()
	w.apply(workloads, nil)
	trail = append(trail, w.flush(!p.started)...)
	w.mu.Unlock()

	if p.started {
		p.reportChanges(trail)
	} else {
		p.reportStart(trail)
	}
	p.started = true
	p.endRecovery(found, lost)
	return errors.Join(errs...)
}
