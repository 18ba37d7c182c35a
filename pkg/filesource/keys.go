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

	// A scan waits for the identities for keysWait. After a failure it only looks briefly,
	// so that it does not block the readers of the source's status.
	keysWait  = 20 * time.Second
	keysAgain = 10 * time.Millisecond
)

// errStarting holds a change back at the first scan.
var errStarting = errors.New("the endpoints are not restored yet")

// SetIdentities sets the receiver of the keys that policies name. Call it before the first
// scan.
func (s *Source) SetIdentities(ids Identities) { s.ids = ids }

// CatchUp puts the changes in force that the first scan held back until endpoints can be
// built. If that fails, there is a warning, and Run tries again.
func (s *Source) CatchUp() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if errors.Is(s.waiting, errStarting) {
		_ = s.scan("")
	}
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

// gainKeys returns nil once policies may name the keys. lost says that objects are lost
// after the change.
func (s *Source) gainKeys(keys []string, lost bool) error {
	fresh := filter(keys, func(k string) bool { return !slices.Contains(s.keys, k) })
	if len(fresh) == 0 || s.ids == nil {
		return nil
	}
	var err error
	switch {
	case !s.synced && (!s.ids.Restored() || !s.allKnown()):
		s.assumeKeys(keys) // no pod runs, or there are no former policies to start with
	case lost:
		err = errors.New("identities cannot change while an object is lost")
	case len(findLost(s.folders, s.api, s.current, s.started)) > 0:
		s.assumeKeys(keys) // no endpoint can change before the lost objects are back
	case !s.synced:
		err = errStarting
	default:
		err = s.awaitKeys(union(s.keys, keys))
	}
	if err != nil {
		return fmt.Errorf("a policy selects by %s, which the identities of pods must get first: %w", firstOf(fresh), err)
	}
	return nil
}

// awaitKeys gives all pods the keys and waits for that.
func (s *Source) awaitKeys(keys []string) error {
	limit := keysWait
	if s.waiting != nil && !errors.Is(s.waiting, errStarting) {
		limit = keysAgain
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	err := s.ids.Want(keys)(ctx)
	if err == nil {
		s.keys = keys
	}
	return err
}

// assumeKeys adds keys without waiting for the pods that run.
func (s *Source) assumeKeys(keys []string) {
	if s.ids != nil {
		s.keys = union(s.keys, keys)
		s.ids.Assume(s.keys)
	}
}

// releaseKeys lets the identities lose the keys that no policy names. While an object is
// lost they stay: pods keep their policies, which would not know new identities.
func (s *Source) releaseKeys() {
	if s.ids != nil && len(*s.lost.Load()) == 0 {
		s.keys = s.current.namedKeys(nil)
		s.ids.Want(s.keys)
	}
}

func (s *Source) keyWarnings() []health.Warning {
	if s.waiting == nil || errors.Is(s.waiting, errStarting) {
		return nil
	}
	return []health.Warning{{Breaks: health.BreaksEnforcement, Text: "changes of the sources are not in force: " + s.waiting.Error(),
		Next: "remove the cause, or the selector; weir policy lint finds it (WL404)"}}
}
