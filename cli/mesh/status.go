package mesh

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
)

// Peer is the state of one peer.
type Peer struct {
	Name     string             `json:"name"`
	Spec     meshapi.PeerSpec   `json:"spec"`
	Status   meshapi.PeerStatus `json:"status"`
	Problems []string           `json:"problems"` // empty: none was seen
	// Unchecked names what could be wrong without showing in Problems.
	Unchecked []string `json:"unchecked,omitempty"`
	// Warnings are findings that do not change the exit code.
	Warnings []string  `json:"warnings,omitempty"`
	Services []Service `json:"services,omitempty"`

	object meshapi.WeirPeer
}

// Status returns the peers of a cluster.
func Status(ctx context.Context, api *kubeclient.Client) ([]Peer, error) {
	first, err := listPeers(ctx, api)
	peers := first

	// A stopped operator leaves a good status behind. Its clock may differ from ours, so an odd time is only
	// a reason to see whether the time advances.
	var frozen []string
	if err == nil {
		_ = await(ctx, 2*meshapi.ContactEvery, func() error { // frozen has the result
			frozen = withFrozenStatus(first, peers, time.Now())
			if len(frozen) == 0 {
				return nil
			}
			if peers, err = listPeers(ctx, api); err != nil {
				return nil
			}
			return errors.New("a status is frozen")
		})
	}
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return nil, fmt.Errorf("list the peers of the context %q: %w", api.Context, err)
	}

	var out []Peer
	for _, p := range peers {
		problems := problemsOf(p)
		if slices.Contains(frozen, p.Name) {
			problems = []string{"the status of " + p.Name + " is no longer updated, and neither are its copies; check that weir-operator runs"}
		}
		out = append(out, Peer{Name: p.Name, Spec: p.Spec, Status: p.Status, Problems: problems, Warnings: warningsOf(p), object: p})
	}
	return out, nil
}

// withFrozenStatus names the connected peers whose last contact is far from now, and has not changed since the first list.
func withFrozenStatus(first, peers []meshapi.WeirPeer, now time.Time) (names []string) {
	for _, p := range peers {
		i := slices.IndexFunc(first, named(p.Name))
		contact := p.Status.LastContact
		if i < 0 || contact == nil || p.Status.State != meshapi.Connected {
			continue
		}
		if contact.Equal(first[i].Status.LastContact) && now.Sub(contact.Time).Abs() > meshapi.StaleAfter {
			names = append(names, p.Name)
		}
	}
	return names
}

func warningsOf(p meshapi.WeirPeer) (warnings []string) {
	s := p.Status
	if s.Probe.State == meshapi.Answering && s.Probe.Message != "" {
		warnings = append(warnings, fmt.Sprintf("%s answers in only one IP family: %s", p.Name, s.Probe.Message))
	}
	if s.KnownAs != "" && p.Annotations[mesh.PeerAnnotation] == "" {
		warnings = append(warnings, fmt.Sprintf("this cluster's policies know it as %s only if that is its cluster-name; repeat weir mesh join", s.KnownAs))
	}
	return warnings
}

// problemsOf returns a sentence for each thing that is wrong with a peer.
func problemsOf(p meshapi.WeirPeer) []string {
	s := p.Status
	problems := []string{}
	add := func(format string, args ...any) { problems = append(problems, fmt.Sprintf(format, args...)) }

	switch {
	case s.State == "" || s.ObservedGeneration < p.Generation:
		add("no operator has seen the WeirPeer %s as it is now; check that weir-operator runs", p.Name)
		return problems
	case !isRead(s):
		add("%s is not read: %s", p.Name, cmp.Or(s.Problem, "it has not answered yet"))
	case s.KnownAs == "":
		add("%s has not joined this cluster, so its pods cannot answer; apply its objects there, or run weir mesh join", p.Name)
	}

	switch {
	case s.Probe.State == meshapi.Answering:
		for _, node := range s.Probe.SilentNodes {
			add("the node %s of %s does not answer the operator's probes, so Services avoid its pods; check the node and the network to it", node, p.Name)
		}
		if more := s.Probe.SilentCount - len(s.Probe.SilentNodes); more > 0 {
			add("%d more nodes of %s do not answer", more, p.Name)
		}
	case s.Probe.State != "":
		add("the pods of %s cannot be reached: %s; see https://weirnet.github.io/weir/mesh/#requirements", p.Name, cmp.Or(s.Probe.Message, "no probe is answered"))
	case len(problems) == 0:
		add("the path to the pods of %s has not been probed yet", p.Name)
	}

	for _, r := range s.RefusedByPeer {
		add("%s refuses the node %s of this cluster, whose pods therefore cannot reach it; the status in %[1]s says: %[3]s", p.Name, r.Name, r.Reason)
	}
	for _, r := range s.Refused {
		add("the %s %s of %s is refused: %s", r.Kind, r.Name, p.Name, r.Reason)
	}
	if more := s.RefusedCount - len(s.Refused); more > 0 {
		add("%d more objects of %s are refused", more, p.Name)
	}
	return problems
}
