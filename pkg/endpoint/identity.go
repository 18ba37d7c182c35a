package endpoint

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/wait"
)

// identities is identity/cache.
type identities interface {
	// Acquire takes a reference, and returns when all policy maps know the number.
	Acquire(ctx context.Context, ls labels.LabelArray) (*identity.Identity, error)
	// Release releases references. Unused identities are then removed in the background;
	// wait returns when that is done.
	Release(ids ...identity.NumericIdentity) (wait func(context.Context) error)
}

// Shortest and longest wait between two attempts to get an identity; every wait is twice
// as long as the last one.
const (
	identityRetryMin = 100 * time.Millisecond
	identityRetryMax = 2 * time.Second
)

// SetLabels gives the endpoint its labels and named ports. A change of identity-relevant
// labels or of ports sends it back to waiting-for-identity. The newest labels always win, in whatever
// order the allocations end. The kernel keeps the old identity until the next build.
func (e *Endpoint) SetLabels(ids, infos labels.LabelArray, ports policytypes.NamedPorts) error {
	return e.Update(func(t *Turn) {
		t.Row.InfoLabels = infos
		relabelled, renamed := !t.Row.Labels.Equal(ids), !maps.Equal(t.Row.NamedPorts, ports)
		if relabelled || renamed {
			t.Row.Labels, t.Row.NamedPorts = ids, ports
			t.Row.LabelRevision++
		}
		switch {
		case relabelled:
			t.Row.Identity = 0
			t.needIdentity("labels changed")
		case renamed && len(ids) > 0:
			t.needIdentity("named ports changed")
		}
	})
}

// LeaveIdentity makes an endpoint that has this number ask again for the number of its labels.
// The kernel keeps the old identity until the next build.
func (e *Endpoint) LeaveIdentity(id identity.NumericIdentity) {
	_ = e.Update(func(t *Turn) { // fails only for an endpoint that is being deleted
		if t.Row.Identity == id && len(t.Row.Labels) > 0 {
			t.Row.Identity = 0
			t.Row.LabelRevision++
			t.needIdentity("its labels have a new number")
		}
	})
}

// needIdentity starts the allocation of an identity for the row's labels, unless it is
// running already.
func (t *Turn) needIdentity(reason string) {
	reason = "waiting for an identity: " + reason
	switch t.state {
	case regeneration.StateRestoring, regeneration.StateWaitingForIdentity:
		t.Row.Reason = reason
	default:
		t.SetState(regeneration.StateWaitingForIdentity, reason)
	}
	own := &t.e.own
	own.pending = regeneration.Max(own.pending, regeneration.LevelLoad)
	if own.resolving {
		return
	}
	own.resolving = true
	e := t.e
	e.workers.Add(1)
	t.after = append(t.after, func() { go e.resolveIdentity() })
}

// resolveIdentity is the station identity: it runs until the endpoint has the identity of
// its newest labels, or is deleted.
func (e *Endpoint) resolveIdentity() {
	defer e.workers.Done()
	pauses := wait.Backoff{First: identityRetryMin, Limit: identityRetryMax}
	for {
		row := e.Row()
		var id *identity.Identity
		err := e.Pass(regeneration.StationIdentity, "", func() (err error) {
			id, err = e.acquire(row)
			return err
		})
		if err == nil {
			done, err := e.takeIdentity(row, id.ID)
			if done || err != nil {
				return
			}
			pauses.Reset() // the labels changed meanwhile: ask again at once
			continue
		}
		if e.alive.Err() != nil {
			return
		}
		pause := pauses.Next()
		e.Note(TopicOther, SeverityWarning, "%v; next attempt in %s", err, pause)
		if e.Update(func(t *Turn) { t.Row.Reason = err.Error() }) != nil || !wait.Sleep(e.alive, pause) {
			return
		}
	}
}

// acquire takes the identity of a row's labels, and announces the named ports. A build could
// not do that, because it would wait for the builds of other endpoints.
func (e *Endpoint) acquire(row *Row) (*identity.Identity, error) {
	id, err := e.cfg.Identities.Acquire(e.alive, row.Labels)
	if err != nil || e.cfg.AnnouncePorts == nil {
		return id, err
	}
	if err := e.cfg.AnnouncePorts(e.alive, row, id.ID); err != nil {
		e.cfg.Identities.Release(id.ID)
		return nil, err
	}
	return id, nil
}

// takeIdentity gives the endpoint the identity if it belongs to the newest labels and ports.
// Otherwise, or if the endpoint is being deleted, it releases the identity.
func (e *Endpoint) takeIdentity(asked *Row, id identity.NumericIdentity) (done bool, err error) {
	t, err := e.LockAlive()
	if err != nil {
		e.cfg.Identities.Release(id)
		return false, err
	}
	defer t.Unlock()
	if !t.Row.Labels.Equal(asked.Labels) || !maps.Equal(t.Row.NamedPorts, asked.NamedPorts) {
		t.after = append(t.after, func() { e.cfg.Identities.Release(id) })
		return false, nil
	}
	if _, twice := e.own.held[id]; twice {
		t.after = append(t.after, func() { e.cfg.Identities.Release(id) })
	}
	e.own.held[id], e.own.resolving = asked.Labels, false
	level := regeneration.LevelLoad
	if t.Row.Identity == id { // needIdentity has asked for the programs, and a build may have begun since
		level = regeneration.LevelPolicy
	}
	t.Row.Identity = id
	t.regenerate(level, "identity "+id.String())
	return true, nil
}

// ReleaseIdentities releases all identities of the endpoint, and waits until those
// without other users are removed. It is the last step of a deletion and may be repeated.
func (e *Endpoint) ReleaseIdentities(ctx context.Context) error {
	t, err := e.lock()
	if err != nil {
		return nil // the owner has ended: the identities were released before
	}
	ids := slices.Collect(maps.Keys(e.own.held))
	clear(e.own.held)
	t.Unlock()
	if err := e.cfg.Identities.Release(ids...)(ctx); err != nil {
		e.log.Warn("The identities of a deleted endpoint are not removed yet; this continues in the background", LogError, err)
	}
	return nil
}
