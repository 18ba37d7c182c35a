package mesh

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/util/spell"
)

// The annotations of a WeirPeer that a join has written.
const (
	uidAnnotation     = "weir.net/cluster-uid"   // of the peer's namespace kube-system
	contextAnnotation = "weir.net/context"       // by which the peer was reached
	foundAnnotation   = "weir.net/found-servers" // the servers, if the join has chosen them; empty: a user has
)

const (
	unnamed   = "default" // the cluster-name of a cluster that has none
	maxRanges = 256       // in each list of a WeirPeer
)

// Plan is a join of two clusters that fit.
type Plan struct {
	Members [2]Member `json:"clusters"`
	Notes   []string  `json:"notes,omitempty"`

	sides [2]*side
}

// Refusal says why two clusters cannot join.
type Refusal struct {
	Reasons []string `json:"refused"`
}

func (r *Refusal) Error() string {
	return "the clusters cannot join, and nothing was changed:\n  " + strings.Join(r.Reasons, "\n  ")
}

func (r *Refusal) add(format string, args ...any) {
	r.Reasons = append(r.Reasons, fmt.Sprintf(format, args...))
}

func (r *Refusal) orNil() error {
	if len(r.Reasons) == 0 {
		return nil
	}
	return r
}

// Prepare reads two clusters and changes nothing. If they do not fit, the error is a *Refusal.
func Prepare(ctx context.Context, a, b Cluster) (*Plan, error) {
	first, err := read(ctx, a)
	if err != nil {
		return nil, err
	}
	second, err := read(ctx, b)
	if err != nil {
		return nil, err
	}
	return decide(first, second)
}

func decide(a, b *side) (*Plan, error) {
	if a.uid == b.uid {
		return nil, errors.New("both contexts lead to one cluster; see kubectl config get-contexts")
	}

	p := &Plan{sides: [2]*side{a, b}, Members: [2]Member{describe(a, b), describe(b, a)}}
	refusal := &Refusal{}
	for i := range p.sides {
		p.checkName(i, refusal)
		p.checkAgents(i, refusal)
		p.addNodeRanges(i)
		p.checkRanges(i, refusal)
		p.addNotes(i)
	}
	p.checkPair(refusal)

	if err := refusal.orNil(); err != nil {
		return nil, err
	}
	return p, nil
}

// Setting returns a setting of the agents of a member.
func (p *Plan) Setting(member int, name string) string { return p.sides[member].setting(name) }

// Settings returns all of them.
func (p *Plan) Settings(member int) map[string]string { return p.sides[member].firstSettings() }

// AddsPods reports whether a cluster will take further addresses for pods of the other one.
func (p *Plan) AddsPods() bool {
	return slices.ContainsFunc(p.Members[:], func(m Member) bool {
		return m.isNew() || !slices.Equal(m.PodCIDRs, union(v1alpha1.Prefixes(m.former.Spec.PodCIDRs)))
	})
}

// AddsNames reports whether a cluster will begin to answer to its joined name.
func (p *Plan) AddsNames() bool {
	return !slices.Contains(p.sides[0].names, p.Members[0].Name) || !slices.Contains(p.sides[1].names, p.Members[1].Name)
}

// Replaces reports whether a cluster takes the place of another one.
func (p *Plan) Replaces() bool { return p.Members[0].Replaces || p.Members[1].Replaces }

// IsName reports whether a peer can have a name.
func IsName(name string) bool { return name != unnamed && len(validation.IsDNS1123Label(name)) == 0 }

func (p *Plan) checkName(i int, refusal *Refusal) {
	m, other := p.Members[i], p.Members[1-i]
	rename := "give another name as NAME=" + m.Context

	switch {
	case m.Name != unnamed && !IsName(m.Name):
		refusal.add("%q is no name for a cluster, which has at most 63 lower-case letters, digits and dashes; %s", m.Name, rename)
	case m.Name == unnamed || m.Name == p.Setting(1-i, "cluster-name"):
		refusal.add("%s is the cluster-name of other pods than those of the context %q; %s", m.Name, m.Context, rename)
	case m.Name != other.Name && slices.Contains(p.sides[1-i].names, m.Name):
		refusal.add("the policies of %s know their own cluster as %s too; %s, or remove it from the annotation %s of kube-system there",
			other.Name, m.Name, rename, mesh.NamesAnnotation)
	}
}

// sharedSettings returns the settings that must be equal on all nodes of a mesh.
func sharedSettings(s *side) []string {
	names := []string{"routing", "encryption", "labels"}
	if s.setting("routing") == "vxlan" {
		names = append(names, "tunnel-port", "tunnel-underlay")
	}
	if encrypts(s) {
		names = append(names, "encryption-port")
	}
	return names
}

func encrypts(s *side) bool { return s.setting("encryption") != "off" }

// sameValue compares two lists with commas in any order, or two single values.
func sameValue(a, b string) bool {
	return slices.Equal(slices.Sorted(strings.SplitSeq(a, ",")), slices.Sorted(strings.SplitSeq(b, ",")))
}

func (p *Plan) checkAgents(i int, refusal *Refusal) {
	name, s := p.Members[i].Name, p.sides[i]
	nodes := slices.Sorted(maps.Keys(s.settings))

	switch {
	case s.setting("chained") == "true":
		refusal.add("%s runs in chained mode, and a mesh needs Weir as the network plugin; see https://weirnet.github.io/weir/kubernetes/#install", name)
		return
	case s.setting("routing") == "off":
		refusal.add("%s has routing=off; set it to native or vxlan", name)
	}

	if old := s.nodesWithOldAgents(); len(old) > 0 {
		refusal.add("in %s, the agents of %s are too old for a mesh; upgrade Weir there, and wait for the rollout", name, spell.FirstFew(old, 5))
	}
	if store := s.setting("identity-store"); store != "crd" {
		refusal.add("%s has the store %s; set the chart's value identityStore to crd", name, store)
	}

	for _, setting := range append(sharedSettings(s), "identity-store", "cluster-name") {
		at := slices.IndexFunc(nodes, func(node string) bool { return !sameValue(s.settings[node][setting], s.setting(setting)) })
		if at >= 0 {
			refusal.add("in %s, the setting %s is %q on %s and %q on %s; make it equal, or wait for the rollout",
				name, setting, s.setting(setting), nodes[0], s.settings[nodes[at]][setting], nodes[at])
		}
	}
}

func (p *Plan) checkRanges(i int, refusal *Refusal) {
	m, other := p.Members[i], p.Members[1-i]
	there := p.sides[1-i]

	switch {
	case len(m.PodCIDRs) == 0:
		refusal.add("%s has no pod CIDR; give it with --pod-cidr %[1]s=CIDR", m.Name)
	case len(m.NodeCIDRs) == 0:
		refusal.add("%s has no node with an address; give their range with --node-cidr %[1]s=CIDR", m.Name)
	case len(m.PodCIDRs) > maxRanges || len(m.NodeCIDRs) > maxRanges:
		refusal.add("%s has more than %d ranges; give wider ones with --pod-cidr %[1]s=CIDR and --node-cidr %[1]s=CIDR", m.Name, maxRanges)
	}
	if len(m.Servers) == 0 {
		refusal.add("no address is known at which %s can reach the API server of %s; give it with --server %[2]s=URL", other.Name, m.Name)
	}

	check := func(owner string, ranges []netip.Prefix, next string) {
		if pods, theirs, found := overlap(m.PodCIDRs, ranges); found {
			refusal.add("the pods of %s (%s) overlap %s (%s); %s", m.Name, pods, owner, theirs, next)
		}
	}

	var nodes []netip.Prefix
	for _, a := range slices.Concat(there.internal, there.external) {
		nodes = append(nodes, single(a))
	}
	check("a node of "+other.Name, nodes, renumber)
	check("the Services of "+other.Name, there.serviceRanges, "if these use less, narrow the chart's value serviceCIDRs there")

	for _, third := range there.peers {
		if third.Name != m.Name {
			check(third.Name+", a peer of "+other.Name, v1alpha1.Prefixes(third.Spec.PodCIDRs), "if that is the same cluster, use that name")
		}
	}
}

const renumber = "one cluster needs other addresses, because Weir translates none"

// checkApart refuses two clusters of a mesh that cannot be told apart.
func (r *Refusal) checkApart(a, b Member) {
	if a.Name == b.Name {
		r.add("both clusters would have the name %s; give two names as NAME=CONTEXT", a.Name)
	}

	if first, second, found := overlap(a.PodCIDRs, b.PodCIDRs); found {
		r.add("the pods of %s (%s) overlap those of %s (%s); %s", a.Name, first, b.Name, second, renumber)
	}
}

// checkPair has the checks that are the same in both directions.
func (p *Plan) checkPair(refusal *Refusal) {
	a, b := p.Members[0], p.Members[1]
	refusal.checkApart(a, b)
	if i := slices.IndexFunc(p.sides[0].internal, func(addr netip.Addr) bool { return slices.Contains(p.sides[1].internal, addr) }); i >= 0 {
		refusal.add("both clusters have a node with the address %s; %s", p.sides[0].internal[i], renumber)
	}

	for _, name := range sharedSettings(p.sides[0]) {
		if !sameValue(p.Setting(0, name), p.Setting(1, name)) {
			refusal.add("the setting %s is %q in %s and %q in %s; make it equal", name, p.Setting(0, name), a.Name, p.Setting(1, name), b.Name)
		}
	}
}
