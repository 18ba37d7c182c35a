package ingest

import (
	"errors"
	"maps"
	"slices"
	"time"

	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/objects"
)

// Request says what a Commit takes beside the changes of the API server.
type Request struct {
	// Look returns the changes of the folders, without the files that have an object for which
	// mustWait is true; that may be nil. Without Look the folders stay as they are.
	Look func(mustWait func(*objects.Object) bool) *Batch
	// AllOrNothing lets no change of the folders pass while another one waits.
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

// Commit puts the pending changes in force. The first one that succeeds starts the pipeline. Changes
// that wait for the kernel, and those of the folders that cannot be stored, hold back no others; call
// it again while NeedsRetry.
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

	wasUnstored := p.unstored != nil
	p.wasLate = p.late != nil
	p.waiting = nil
	p.late = nil
	p.unstored = nil
	formerHolds := len(p.holds)

	serverErr, err := p.attemptParts(r)
	if serverErr == nil && p.Waiting() == nil {
		p.versions = versions
	}
	if p.unstored != nil && !wasUnstored {
		p.Logger.Error("Changes of the sources cannot be stored, so they do not come into force", "error", p.unstored)
	}

	// A request that waits without the lock is no part of this commit, but still needs its prefixes.
	if p.keys.requests == 0 {
		for _, cancel := range p.holds[:formerHolds] {
			cancel()
		}
		p.holds = slices.Delete(p.holds, 0, formerHolds)
	}
	p.renewBlockers()
	return err
}

// attemptParts tries all changes, and then those that the reason of a failure does not concern.
// serverErr is the result for the API server alone.
func (p *Pipeline) attemptParts(r Request) (serverErr, err error) {
	err = p.attempt(p.prepare(r))
	if p.started && !r.AllOrNothing {
		if p.waiting != nil {
			err = p.attempt(p.prepare(r))
		}
		if p.late != nil {
			err = p.attempt(p.prepare(r))
		}
	}

	isFirst := !p.started
	canStart := p.unstored != nil && p.HasMirror() && p.allKnown()
	if err == nil || (isFirst && !canStart) {
		return err, err
	}

	wasLate := p.late != nil
	serverErr = p.attempt(p.prepare(Request{}))
	if p.late != nil && !wasLate {
		serverErr = p.attempt(p.prepare(Request{}))
	}
	if isFirst {
		return serverErr, serverErr
	}
	return serverErr, err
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
	if ready := p.readyReferences(); len(ready) > 0 {
		_ = p.attempt(transaction{references: ready, unknown: p.server.unknown}) // they stay pending
	}
	return nil
}

// Blocked reports whether changes wait for the kernel or for the disk.
func (p *Pipeline) Blocked() bool { return p.Waiting() != nil || p.unstored != nil }

// NeedsRetry reports whether a later Commit may do more, even without a signal of Changed.
func (p *Pipeline) NeedsRetry() bool {
	return p.Blocked() || len(p.unpublished) > 0 || len(p.holds) > 0 || !p.server.unknown.IsZero() || p.disk.Outdated()
}

// Waiting returns the reason why changes wait for the identities of pods or for the ipcache, or nil.
func (p *Pipeline) Waiting() error {
	switch {
	case p.waiting != nil:
		return p.waiting
	case p.late != nil:
		return p.late
	}
	return nil
}

// mustWait reports whether the change of an object is among those that wait.
func (p *Pipeline) mustWait(o *objects.Object) bool {
	return (p.waiting != nil && p.waiting.concerns(o)) || (p.late != nil && p.late.concerns(o))
}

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

// prepare gathers the pending changes, except those that must wait.
func (p *Pipeline) prepare(r Request) (t transaction) {
	switch {
	case r.Look == nil:
	case p.Waiting() == nil:
		t.folders = r.Look(nil)
	default:
		t.folders = r.Look(p.mustWait)
	}

	t.references = p.readyReferences()
	t.server = p.server.judge(p.mustWait, r.Accept, p.Now())
	t.unknown = p.server.unknown
	if !t.unknown.IsZero() && (r.Accept || p.serverIsWhole(t.server)) {
		t.unknown = time.Time{}
	}
	return t
}

func (p *Pipeline) readyReferences() rows {
	ready := maps.Clone(p.references)
	maps.DeleteFunc(ready, func(id string, row any) bool { return p.mustWait(&objects.Object{ID: id, Value: row}) })
	return ready
}

// serverIsWhole reports whether, after a change, no object of the API server needs a stored version.
func (p *Pipeline) serverIsWhole(next map[string]*storedObject) bool {
	for _, s := range p.server.troubledAfter(next) {
		isClosed := s.state == source.StateNever && s.refused.closed != nil && !s.refused.closed.LacksHost
		if !isClosed && s.state != source.StateGone {
			return false
		}
	}
	hasProblem := func(k source.Kind) bool { return k.Problem != "" }
	return p.snapshot.wasComplete.Load() || !slices.ContainsFunc(p.Mirror.Kinds(), hasProblem)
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

	release, cancel := p.holdPrefixes(changed)
	err := p.awaitPrefixes(delta)
	if err == nil {
		err = p.store(t, keys, shared, sharedBefore)
	}
	if err != nil {
		p.holds = append(p.holds, cancel)
		undo()
		return err
	}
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
	if err == nil && len(lost) == 0 && !p.Blocked() {
		p.keys.release(p.policies.namedKeys())
	}
	return err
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
	repository, takesBatches := p.Repository.(batchRepository)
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
				_, err = p.Repository.DeleteByResource(id)
			default:
				_, err = p.Repository.ReplaceByResource(id, v.now)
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
