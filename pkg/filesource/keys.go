package filesource

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/policy/k8s"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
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

const (
	codeKeys = "identity-labels" // of the warning that a change waits for identities

	// The longest waits for the identities. Only a scan holds the lock meanwhile.
	keysFirst = 400 * time.Millisecond // of the first scan that needs the keys
	keysAgain = 10 * time.Millisecond  // of later scans
	keysWait  = 20 * time.Second       // of a request
)

// keysError says that policies name keys which the identities do not have yet.
type keysError struct {
	fresh []string            // the missing keys
	named map[string][]string // the keys of the policies, by resource id
	cause error
	wait  func(context.Context) error // for the keys; nil: they are not on their way
}

func (e *keysError) Error() string {
	return fmt.Sprintf("a policy selects by %s, which the identities of pods must get first: %v", firstOf(e.fresh), e.cause)
}

// concerns reports whether a policy or the selector of a Service names a missing key.
func (e *keysError) concerns(c *contents) bool {
	return slices.ContainsFunc(e.fresh, func(key string) bool {
		return slices.ContainsFunc(c.order, func(id string) bool { return slices.Contains(e.named[id], key) }) ||
			slices.ContainsFunc(c.services, func(s *workload.Service) bool { _, has := s.Selector[key]; return has })
	})
}

// errStarting holds a change back at the first scan.
var errStarting = errors.New("the endpoints are not restored yet")

// SetIdentities sets the receiver of the keys that policies name. Call it before the first
// scan.
func (s *Source) SetIdentities(ids Identities) { s.ids = ids }

// HoldsBack reports whether changes wait for CatchUp.
func (s *Source) HoldsBack() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waiting != nil
}

// CatchUp puts the changes in force that the first scan held back. Call it once the restored
// endpoints are built. If it fails, there is a warning, and Run tries again.
func (s *Source) CatchUp() {
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.retryForKeys(func() error {
		if err := s.scan(""); s.waiting == nil {
			return err
		}
		return s.waiting
	})
}

// retryForKeys repeats a change while it fails because keys are on their way, for at most
// keysWait. It releases s.mu between the attempts.
func (s *Source) retryForKeys(change func() error) error {
	for end := time.Now().Add(keysWait); ; {
		var missing *keysError
		if err := change(); !errors.As(err, &missing) || missing.wait == nil || time.Now().After(end) {
			return err
		}
		s.requests++
		s.mu.Unlock()
		_ = within(whileIn, missing.wait) // the next attempt has the result
		s.mu.Lock()
		s.requests--
	}
}

func within(limit time.Duration, wait func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	return wait(ctx)
}

// translated joins an object with its translation and the filtered keys in it.
func (o Options) translated(object k8s.Object, tr k8s.Translation) *translated {
	return &translated{object, tr, policytypes.HiddenKeys(o.Labels, tr.Policies)}
}

// namedKeys returns the filtered keys that the policies name, without the policies of
// except, which may be nil.
func (s *Snapshot) namedKeys(except *Snapshot) (out []string) {
	for id, keys := range s.keys {
		if except != nil && except.Policies[id] != nil {
			continue
		}
		for _, key := range keys {
			if i, found := slices.BinarySearch(out, key); !found {
				out = slices.Insert(out, i, key)
			}
		}
	}
	return out
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// gainKeys returns nil once policies may name the keys; otherwise it sets s.waiting. snap has
// the changed policies. lost says that objects are lost after the change.
func (s *Source) gainKeys(snap *Snapshot, keys []string, lost bool) error {
	fresh := filter(keys, func(k string) bool { return !slices.Contains(s.keys, k) })
	if len(fresh) == 0 || s.ids == nil {
		return nil
	}
	e := &keysError{fresh: fresh, named: snap.keys}
	switch {
	case s.waiting != nil: // this scan has waited already
		return s.waiting
	case !s.synced && (!s.ids.Restored() || !s.allKnown()):
		s.assumeKeys(keys) // no pod runs, or there are no former policies to start with
	case lost:
		e.cause = errors.New("identities cannot change while an object is lost")
	case len(findLost(s.folders, s.api, s.current, s.started)) > 0:
		s.assumeKeys(keys) // no endpoint can change before the lost objects are back
	case !s.synced:
		e.cause = errStarting
	default:
		e.wait, e.cause = s.awaitKeys(union(s.keys, keys))
	}
	if e.cause == nil {
		return nil
	}
	s.waiting = e
	return e
}

// awaitKeys gives all pods the keys and waits briefly for that. wait can wait longer.
func (s *Source) awaitKeys(keys []string) (wait func(context.Context) error, err error) {
	if s.requests > 0 {
		keys = union(keys, s.wanted)
	}
	limit := keysFirst
	if slices.Equal(keys, s.wanted) {
		limit = keysAgain
	}
	s.wanted, wait = keys, s.ids.Want(keys)
	if err = within(limit, wait); err == nil {
		s.keys = keys
	}
	return wait, err
}

// assumeKeys adds keys without waiting for the pods that run.
func (s *Source) assumeKeys(keys []string) {
	if s.ids != nil {
		s.keys = union(s.keys, keys)
		s.ids.Assume(s.keys)
	}
}

// releaseKeys lets the identities lose the keys that no policy names. While an object is
// lost they stay: pods keep their policies, which would not know new identities. They also
// stay while a file or a request waits for keys.
func (s *Source) releaseKeys() {
	if s.ids != nil && len(*s.lost.Load()) == 0 && s.waiting == nil && s.requests == 0 {
		s.keys = s.current.namedKeys(nil)
		s.wanted = s.keys
		s.ids.Want(s.keys)
	}
}

func (s *Source) keyWarnings() []health.Warning {
	if s.waiting == nil || errors.Is(s.waiting.cause, errStarting) {
		return nil
	}
	return []health.Warning{{Breaks: health.BreaksEnforcement, Text: "a change of the sources is not in force: " + s.waiting.Error(),
		Next: "remove the cause, or the selector; weir policy lint finds it (WL404)"}}
}
