package ingest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
)

// Identities makes filtered label keys count for the identities of pods; see
// pkg/endpoint/relabel. Lists of keys are sorted.
type Identities interface {
	// Restored reports whether pods of the last agent are running.
	Restored() bool
	// Assume makes the keys count for pods that come or change; the others keep their
	// identities. It is never called after Want.
	Assume(keys []string)
	// Want gives all pods exactly these keys, once the kernel has the present policies.
	Want(keys []string) (wait func(context.Context) error)
}

// SetIdentities sets the receiver of the keys that policies name. Call it before Open.
func (p *Pipeline) SetIdentities(ids Identities) { p.keys.ids = ids }

// The longest waits for the identities. Only a commit holds the lock meanwhile.
const (
	keysFirst = 400 * time.Millisecond // of the first commit that needs the keys
	keysAgain = 10 * time.Millisecond  // of later commits
	keysWait  = 20 * time.Second       // of a request
)

// KeysError says that policies name keys which the identities do not have yet.
type KeysError struct {
	missing []string
	naming  map[string]bool // the ids of the policies that name one of them
	cause   error
	wait    func(context.Context) error // for the keys; nil: they are not on their way
}

func (e *KeysError) Error() string {
	return fmt.Sprintf("a policy selects by %s, which the identities of pods must get first: %v", FirstOf(e.missing), e.cause)
}

// concerns reports whether a policy or the selector of a Service names a missing key.
func (e *KeysError) concerns(o *objects.Object) bool {
	if e.naming[o.ID] {
		return true
	}
	service := valueOf[workload.Service](o)
	return service != nil && slices.ContainsFunc(e.missing, func(key string) bool {
		_, has := service.Selector[key]
		return has
	})
}

// errStarting holds a change back at the first commit.
var errStarting = errors.New("the endpoints are not restored yet")

// keyState follows the filtered label keys of the identities. Its lists are sorted.
type keyState struct {
	ids      Identities // nil: there are none
	current  []string   // that all identities have
	wanted   []string   // that they have or are getting
	requests int        // that wait without the lock
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// assume adds keys without waiting for the pods that run.
func (k *keyState) assume(keys []string) {
	if k.ids != nil {
		k.current = union(k.current, keys)
		k.ids.Assume(k.current)
	}
}

// await gives all pods the keys and waits briefly for that. wait can wait longer.
func (k *keyState) await(keys []string) (wait func(context.Context) error, err error) {
	if k.requests > 0 {
		keys = union(keys, k.wanted)
	}
	limit := keysFirst
	if slices.Equal(keys, k.wanted) {
		limit = keysAgain
	}

	k.wanted = keys
	wait = k.ids.Want(keys)
	if err = within(limit, wait); err == nil {
		k.current = keys
	}
	return wait, err
}

// release lets the identities lose all keys but the named ones, unless a request waits. Do not call
// it while an object is lost: pods keep their policies, which would not know new identities.
func (k *keyState) release(named []string) {
	if k.ids != nil && k.requests == 0 {
		k.current, k.wanted = named, named
		k.ids.Want(named)
	}
}

func within(limit time.Duration, wait func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return wait(ctx)
}

// gainKeys returns nil once the staged policies may be stored; otherwise it sets p.waiting.
func (p *Pipeline) gainKeys(keys []string, changed []*policytypes.Policy, lostBefore, lostAfter bool) error {
	k := &p.keys
	if k.ids == nil {
		return nil
	}

	resumes := !p.started && k.ids.Restored() && p.allKnown()
	if resumes && !lostBefore && !lostAfter && slices.ContainsFunc(changed, (*policytypes.Policy).NeedsPrefixes) {
		// Only an agent that enforces the former versions can order such a change with its prefixes.
		p.waiting = &KeysError{cause: errStarting}
		return p.waiting
	}

	e := &KeysError{missing: slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return slices.Contains(k.current, key) })}
	switch {
	case len(e.missing) == 0:
	case p.waiting != nil: // this commit has waited already
		return p.waiting
	case !p.started && !resumes:
		k.assume(keys) // no pod runs, or there are no former policies to start with
	case lostAfter:
		e.cause = errors.New("identities cannot change while an object is lost")
	case lostBefore:
		k.assume(keys) // no endpoint can change before the lost objects are back
	case !p.started:
		e.cause = errStarting
	default:
		e.wait, e.cause = k.await(union(k.current, keys))
	}
	if e.cause == nil {
		return nil
	}

	e.naming = map[string]bool{}
	for id, policy := range p.policies.translated {
		namesMissing := slices.ContainsFunc(policy.Keys, func(key string) bool { return slices.Contains(e.missing, key) })
		setOrDelete(e.naming, id, namesMissing)
	}
	p.waiting = e
	return e
}

// allKnown reports whether each source has known objects in force, or is recorded as unknown, so
// that new pods are refused.
func (p *Pipeline) allKnown() bool {
	index := p.disk.Index()
	if p.HasMirror() && p.server.unknown.IsZero() && index.Sources[source.Kubernetes] == nil {
		return false
	}
	unrecorded := func(dir string) bool { return p.folders.Unknown[dir].IsZero() && index.Sources[dir] == nil }
	return !slices.ContainsFunc(p.dirs, unrecorded)
}

// HoldsBack reports whether changes wait for label keys or prefixes. It takes the lock.
func (p *Pipeline) HoldsBack() bool {
	p.Lock()
	defer p.Unlock()
	return p.Waiting() != nil
}

// RetryWhileWaiting repeats a change while it fails because keys or prefixes are on their way, for at
// most keysWait. It releases the lock between the attempts.
func (p *Pipeline) RetryWhileWaiting(change func() error) error {
	for end := time.Now().Add(keysWait); ; {
		err := change()
		wait := waitOf(err)
		if wait == nil {
			return err
		}
		if time.Now().After(end) {
			p.retry() // so that the status forgets the change
			return err
		}

		p.keys.requests++
		p.Unlock()
		_ = within(time.Second, wait) // the next attempt has the result
		p.Lock()
		p.keys.requests--
	}
}

// waitOf returns a function that waits until the cause of an error is gone, or nil.
func waitOf(err error) func(context.Context) error {
	if missing, ok := errors.AsType[*KeysError](err); ok {
		return missing.wait
	}
	if late, ok := errors.AsType[*PrefixError](err); ok {
		return late.wait
	}
	return nil
}
