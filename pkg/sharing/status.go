package sharing

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/sharing/store"
	"github.com/weirnet/weir/pkg/util/spell"
)

// Codes of warnings.
const (
	codeAway    = "store-away"
	codeWrites  = "store-writes"
	codeLeft    = "store-left"
	codeLost    = "store-lost"
	codeIgnored = "store-ignored"
	codeNumbers = "store-numbers"
)

var errStillInUse = errors.New("the former numbers are still in use")

// Status is the state of the store and of its mirror.
type Status struct {
	store.Status
	// Shared: every number up to 65535 on this node means the same as in the store, and this node
	// has written its endpoints. Greater numbers are provisional, and mean nothing to other nodes.
	Shared      bool
	Identities  int // in the mirror
	Endpoints   int // of other nodes
	Ignored     int // of them, because of their addresses
	Unpublished int // endpoints of this node that the store does not have as they are
	Losses      int // times that this node had to write everything again
}

// Status returns the present state.
func (s *Sharing) Status() Status {
	out := Status{Status: s.cfg.Store.Status(), Identities: s.numbers.count()}
	s.mu.Lock()
	defer s.mu.Unlock()
	out.Shared, out.Endpoints, out.Ignored, out.Unpublished, out.Losses = s.shared, len(s.remotes), len(s.refused), s.behind, s.losses
	return out
}

// warn renews the warnings about the store.
func (s *Sharing) warn() {
	now := s.Status()
	s.mu.Lock()
	failure, lostAt := cmp.Or(s.publisher.failure, s.claimer.failure), s.lostAt
	misplaced, example := s.misplaced()
	recent := s.replaced || time.Now().Before(s.tellTo) // the writes may take less time than one round of warnings
	s.mu.Unlock()
	set := func(stands bool, w health.Warning) {
		if stands {
			s.cfg.Warnings.Set(w)
		} else {
			s.cfg.Warnings.Clear(w.Code, "")
		}
	}
	away, newPods := now.Problem != nil, "other nodes may not know new pods"
	if !s.wasListed() {
		newPods = "pods with new labels cannot start"
	}
	set(away, health.Warning{Code: codeAway, Since: now.Since, Breaks: health.BreaksPods, Next: "check the store, and the agent's settings for it",
		Text: fmt.Sprintf("%s has not answered for %s (%v): traffic goes on, but pods of other nodes may be out of date, and %s",
			now.Name, time.Since(now.Since).Round(time.Second), now.Problem, newPods)})
	set(!away && failure != nil, health.Warning{Code: codeWrites, Breaks: health.BreaksPods, Next: adviceFor(failure),
		Text: fmt.Sprintf("%s does not take the writes of this node, so other nodes may not know %s: %v", now.Name, spell.Count(now.Unpublished, "pod"), failure)})
	set(!lostAt.IsZero() || recent, health.Warning{Code: codeLost, Next: "wait 30 seconds; the agent's log has the cause",
		Text: now.Name + " has lost entries, and the nodes write them again; the former ones stay in force meanwhile"})
	set(misplaced+now.Damaged > 0, health.Warning{Code: codeIgnored, Breaks: health.BreaksPods, Next: "compare the nodes' pools with weir node list, and the versions of their agents",
		Text: fmt.Sprintf("entries of %s are ignored: %d cannot be read, %d have an address of another node or of none%s", now.Name, now.Damaged, misplaced, example)})
}

// adviceFor returns the next step after a refused write. The API server names admission only in its message.
func adviceFor(failure error) string {
	switch text := fmt.Sprint(failure); {
	case strings.Contains(text, "webhook"):
		return "repair the admission webhook that the error names, or exempt the API group weir.net from it: kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations"
	case strings.Contains(text, "AdmissionPolicy"):
		return "look at the admission policy that the error names: kubectl get validatingadmissionpolicies"
	case errors.Is(failure, store.ErrFull):
		return "check that weir-operator collects unused identities; weir identity list shows labels with many values"
	}
	return "check that the store answers and has free space, and the rights of this node"
}

// misplaced counts the entries that are ignored because of their addresses, and names the first. It leaves
// out those of nodes that have left the cluster, which only wait to be collected. s.mu is held.
func (s *Sharing) misplaced() (count int, example string) {
	resources := slices.DeleteFunc(slices.Collect(maps.Keys(s.refused)), func(resource string) bool {
		r := s.remotes[resource]
		return (s.cfg.RequirePrefixes || r.ofPeer()) && !s.places.nodes[r.node.Value()]
	})
	if len(resources) == 0 {
		return 0, ""
	}
	r := s.remotes[slices.Min(resources)]
	return len(resources), fmt.Sprintf(", such as %s from node %s", r.addrs, r.node.Value())
}
