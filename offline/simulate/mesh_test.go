package simulate

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/oracle"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// clusterWords are few, so that one word often means different clusters in different places.
var clusterWords = []string{"default", "east", "west", "north"}

// site is a cluster by itself, with its own words for all clusters.
type site struct {
	Sketch
	calls []string // by the place of the cluster in the mesh; its own place has Cluster
}

type sites []site

func (d dice) meshRule(own string) types.Rule {
	r := d.rule()
	for i, p := range r.Peers {
		if p.Labels == nil || d.oneIn(3) {
			continue
		}
		cluster := labels.Requirement{Source: labels.SourceK8s, Key: labels.KeyCluster, Operator: labels.In, Values: []string{pick(d, clusterWords...)}}
		switch d.IntN(6) {
		case 0:
			cluster.Values = []string{own}
		case 1:
			cluster.Operator = labels.NotIn
		case 2:
			cluster.Operator = labels.Exists
		}
		r.Peers[i].Labels = new(d.selector().With(cluster, labels.Requirement{Source: labels.SourceK8s, Key: labels.KeyPodNamespace, Operator: labels.Exists}))
	}
	return r
}

// meshPolicy has one of few names, so that the clusters have namesakes.
func (d dice) meshPolicy(own string, number int) *types.Policy {
	p := &types.Policy{Resource: types.Resource{Kind: "P", Name: fmt.Sprint(number)}, Subject: d.selector(), IsolatesIngress: d.oneIn(2), IsolatesEgress: d.oneIn(3)}
	if d.oneIn(8) {
		p.Nodes, p.Subject = true, labels.Equals(labels.Reserved(labels.NameHost))
	}
	for range 1 + d.IntN(3) {
		r := d.meshRule(own)
		if p.Nodes { // host policies have neither tiers nor named ports
			r.Tier, r.Priority, r.Verdict = types.TierNormal, 0, pick(d, types.Allow, types.Deny)
			r.Ports = slices.DeleteFunc(r.Ports, func(p types.Port) bool { return p.Name != "" })
		}
		p.Rules = append(p.Rules, r)
	}
	return numbered(p)
}

func (d dice) joined(s site, place int) []string {
	joined := []string{}
	for i, name := range s.calls {
		if i != place && !d.oneIn(4) {
			joined = append(joined, name)
		}
	}
	return joined
}

func (d dice) sites() sites {
	all := make(sites, pick(d, 2, 2, 2, 3))
	for place := range all {
		s := site{calls: slices.Clone(clusterWords)}
		d.Shuffle(len(s.calls), func(i, j int) { s.calls[i], s.calls[j] = s.calls[j], s.calls[i] })
		if i := slices.Index(s.calls, "default"); d.oneIn(2) {
			s.calls[i], s.calls[place] = s.calls[place], s.calls[i]
		}
		s.calls = s.calls[:len(all)]
		s.Cluster = s.calls[place]
		s.Joined = d.joined(s, place)

		at := func(i int) []netip.Addr {
			return addrs(fmt.Sprint("10.0.0.", 8*place+i), fmt.Sprintf("fd00::%x", 8*place+i))
		}
		host := Host{Name: NodeName, Addrs: at(0), Labels: labels.NewLabelArray(labels.Reserved(labels.NameHost)), Subject: types.NodeLabels(nil)}
		s.Hosts = []SketchedHost{{Host: host}}
		for i := range 2 + d.IntN(4) {
			s.Pods = append(s.Pods, d.meshPod(fmt.Sprint(i), at(1+i)))
		}
		for i := range 1 + d.IntN(4) {
			s.Policies = append(s.Policies, d.meshPolicy(s.Cluster, i))
		}
		all[place] = s
	}
	return all
}

func (d dice) meshPod(name string, at []netip.Addr) SketchedPod {
	ports := pick(d, nil, []Port{{Name: "web", Proto: wtypes.ProtoTCP, Port: pick[uint16](d, 80, 81)}})
	return SketchedPod{Namespace: pick(d, "x", "x", "y"), Name: name, Labels: map[string]string{"app": pick(d, "a", "b", "c")}, Addrs: at, Ports: ports}
}

// editSite returns a copy in which one cluster has changed.
func (d dice) editSite(all sites) sites {
	all = slices.Clone(all)
	place := d.IntN(len(all))
	s := &all[place]
	s.Pods, s.Policies = slices.Clone(s.Pods), slices.Clone(s.Policies)

	pod, policy := d.IntN(len(s.Pods)), d.IntN(len(s.Policies))
	pick(d,
		func() { s.Pods[pod].Labels = map[string]string{"app": pick(d, "a", "b", "c")} },
		func() { s.Policies[policy] = d.meshPolicy(s.Cluster, policy) },
		func() { s.Policies = append(s.Policies, d.meshPolicy(s.Cluster, len(s.Policies))) },
		func() { s.Joined = d.joined(*s, place) },
	)()
	return all
}

// cluster joins the sites under the names of the first.
func (all sites) cluster(t *testing.T) *Cluster {
	home := all[0].Sketch
	for place, peer := range all[1:] {
		names := map[string]string{}
		for i, name := range peer.calls {
			names[name] = all[0].calls[i]
		}
		home = home.WithPeer(all[0].calls[place+1], peer.Sketch, names)
	}
	return build(t, home)
}

// view returns what the agent of one site knows: its node, its pods, and those of the sites that it has joined.
func (all sites) view(place int) *oracle.World {
	own := all[place]
	w := &oracle.World{Nodes: []oracle.Node{{Addrs: own.Hosts[0].Addrs, Local: true, Subject: types.NodeLabels(nil)}}}
	for i, s := range all {
		if i != place && !slices.Contains(own.Joined, own.calls[i]) {
			continue
		}
		for _, p := range s.Pods {
			who := labels.PodLabels(labels.Pod{Namespace: p.Namespace, Cluster: own.calls[i], Labels: p.Labels})
			w.Pods = append(w.Pods, oracle.Pod{Labels: who, Addrs: p.Addrs, NamedPorts: namedPorts(p.Ports)})
		}
	}
	return w
}

// judge asks each end's own site, with only its own policies as they were written.
func (all sites) judge() func(oracle.Connection) (egress, ingress types.Verdict) {
	views, owners := make([]*oracle.World, len(all)), map[netip.Addr]int{}
	for place, s := range all {
		views[place] = all.view(place)
		for _, a := range s.stated() {
			owners[a] = place
		}
	}

	return func(c oracle.Connection) (egress, ingress types.Verdict) {
		egress, ingress = types.Allow, types.Allow
		if place, ok := owners[c.Src]; ok {
			egress = oracle.Judge(views[place], all[place].Policies, types.ModeDefault, c).Egress.Verdict
		}
		if place, ok := owners[c.Dst]; ok {
			ingress = oracle.Judge(views[place], all[place].Policies, types.ModeDefault, c).Ingress.Verdict
		}
		return egress, ingress
	}
}

// meshProbe has a pod at one end. It avoids the ports of the built-in host rules, which tables leave out.
func (d dice) meshProbe(all sites) oracle.Connection {
	c := oracle.Connection{Src: pick(d, pick(d, pick(d, all...).Pods...).Addrs...), Proto: pick(d, wtypes.ProtoTCP, wtypes.ProtoTCP, wtypes.ProtoUDP), Port: uint16(77 + d.IntN(9))}
	for c.Dst = c.Src; c.Dst == c.Src || c.Dst.Is4() != c.Src.Is4(); {
		if c.Dst = pick(d, pick(d, all...).stated()...); d.oneIn(6) {
			c.Dst = d.addr(c.Src.Is4())
		}
	}
	if d.oneIn(2) {
		c.Src, c.Dst = c.Dst, c.Src
	}
	return c
}

func TestJoinedClustersHaveTheVerdictsOfEachClustersOwnOracle(t *testing.T) {
	n, probes := histories()
	across := map[bool]int{} // connections between clusters, by whether they are allowed
	for seed := range n {
		d := newDice(seed)
		all := d.sites()
		c, judge := all.cluster(t), all.judge()

		for i := range probes / 5 {
			p := d.meshProbe(all)
			wantEgress, wantIngress := judge(p)
			from, to := c.End(p.Src), c.End(p.Dst)

			egress, ingress, err := c.Decide(from, to, p.Proto, p.Port)
			require.NoError(t, err)
			require.Equal(t, Letter(wantEgress, wantIngress), Letter(egress.Verdict, ingress.Verdict), "mesh %d: %s to %s: %+v", seed, from.Name, to.Name, p)

			allowed := Letter(wantEgress, wantIngress) == Allowed
			if i%50 == 0 {
				require.Equal(t, allowed, c.Explain(from, to, p.Proto, p.Port).Verdict == types.Allow, "mesh %d: %+v", seed, p)
			}
			if from.Pod && to.Pod && from.Cluster != to.Cluster {
				across[allowed]++
			}
		}
	}
	require.Greater(t, min(across[true], across[false]), 10*n, "both verdicts must be frequent")
}

func TestADiffOfJoinedClustersListsExactlyWhatTheOraclesChange(t *testing.T) {
	n, probes := histories()
	changed := 0
	for seed := range n {
		d := newDice(seed)
		old := d.sites()
		now := d.editSite(old)
		if d.oneIn(2) {
			now = d.editSite(now)
		}

		differ := newDiffer(old.cluster(t), now.cluster(t), Query{})
		difference, err := differ.run()
		require.NoError(t, err)

		before, after := old.judge(), now.judge()
		for range probes / 5 {
			p := d.meshProbe(old)
			was, is, k := Letter(before(p)) == Allowed, Letter(after(p)) == Allowed, keyOf(p.Proto, p.Port)
			listed := slices.ContainsFunc(difference.Changes, func(c Change) bool {
				inFamily := c.Family == "" || c.Family == End{Addr: p.Src}.family().String()
				return inFamily && c.Ports.overlaps(portRange{k, k + 1}) && differ.anyHolds(c.From, p.Src) && differ.anyHolds(c.To, p.Dst)
			})
			require.Equal(t, was != is, listed, "mesh %d: %+v was allowed: %v; listed are %+v", seed, p, was, difference.Changes)
			changed += bit(listed)
		}
	}
	require.Greater(t, changed, 5*n, "changes must be frequent")
}
