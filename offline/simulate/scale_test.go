package simulate

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// town has namespaces with ten pods and one policy each.
func town(spaces int) Sketch {
	s := Sketch{Cluster: "default", Namespaces: map[string]map[string]string{}}
	for n := range spaces {
		ns := fmt.Sprintf("ns-%d", n)
		for i := range 10 {
			s.Pods = append(s.Pods, SketchedPod{Namespace: ns, Name: fmt.Sprint(i), Labels: map[string]string{"app": "a", "id": fmt.Sprint(n, "-", i)},
				Ports: []Port{{Name: "web", Proto: wtypes.ProtoTCP, Port: 80}}})
		}
		s.Policies = append(s.Policies, policyFor(ns, "app", "a"))
	}
	return s
}

func policyFor(ns, key, value string) *types.Policy {
	p := &types.Policy{Resource: types.Resource{Kind: "P", Namespace: ns, Name: key}, IsolatesIngress: true,
		Subject: is(key, value).With(labels.Requirement{Source: labels.SourceK8s, Key: labels.KeyPodNamespace, Operator: labels.In, Values: []string{ns}})}
	peer := is("id", "0-0")
	p.Rules = []types.Rule{{Ref: types.RuleRef{Resource: p.Resource, Section: "ingress"}, Verdict: types.Allow, Peers: []types.Peer{{Labels: &peer}}}}
	return p
}

func TestAPodIsNotComparedWithThePoliciesOfOtherNamespaces(t *testing.T) {
	s := town(50)
	everywhere := &types.Policy{Resource: types.Resource{Kind: "P", Name: "all"}}
	s.Policies = append(s.Policies, everywhere)
	c := build(t, s)
	ends, _ := c.Ends("ns-7/0")
	require.Equal(t, []*types.Policy{s.Policies[7], everywhere}, c.subjects.Candidates(ends[0].Labels))
}

func TestNoPolicyThatSelectsAPodIsPassedOver(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		word := rapid.SampledFrom([]string{"x", "y", "z"})
		requirement := rapid.Custom(func(t *rapid.T) labels.Requirement {
			return labels.Requirement{Source: rapid.SampledFrom([]string{labels.SourceAny, labels.SourceK8s}).Draw(t, "source"), Key: word.Draw(t, "key"),
				Operator: rapid.SampledFrom([]labels.Operator{labels.In, labels.NotIn, labels.Exists, labels.DoesNotExist}).Draw(t, "operator"),
				Values:   rapid.SliceOfN(word, 0, 2).Draw(t, "values")}
		})
		var policies []*types.Policy
		for i := range rapid.IntRange(0, 12).Draw(t, "policies") {
			policies = append(policies, &types.Policy{Resource: types.Resource{Name: fmt.Sprint(i)},
				Subject: labels.NewSelector(rapid.SliceOfN(requirement, 0, 3).Draw(t, "subject")...)})
		}
		pod := map[string]string{}
		for range rapid.IntRange(0, 3).Draw(t, "labels") {
			pod[word.Draw(t, "key")] = word.Draw(t, "value")
		}
		a := labels.PodLabels(labels.Pod{Namespace: "n", Labels: pod})
		selecting := func(ps []*types.Policy) []*types.Policy {
			return slices.DeleteFunc(slices.Clone(ps), func(p *types.Policy) bool { return !p.Subject.Matches(a) })
		}
		want, got := selecting(policies), selecting(types.NewSubjectIndex(policies).Candidates(a))
		if !slices.Equal(want, got) {
			t.Fatalf("%d policies select the pod, found were %d", len(want), len(got))
		}
	})
}

func TestPodsThatAreGovernedAlikeShareOneMapState(t *testing.T) {
	s := town(3)
	s.Pods[0].Ports = []Port{{Name: "web", Proto: wtypes.ProtoTCP, Port: 81}}
	c := build(t, s)
	for _, name := range c.Names() {
		if ends, _ := c.Ends(name); ends[0].Pod {
			_, err := c.MapState(ends[0])
			require.NoError(t, err)
		}
	}
	require.Len(t, c.states, 30)
	require.Len(t, c.shared, 4, "one a namespace, and one for the pod whose port has another number")
	one, err := c.MapState(c.byName["ns-1/3"][0])
	require.NoError(t, err)
	alone, err := c.Policy(c.byName["ns-1/3"][0]).MapState(c.Index)
	require.NoError(t, err)
	require.Equal(t, alone, one)
}

func TestTheIndexHoldsEveryAddressOnlyIfAnAnswerNeedsIt(t *testing.T) {
	s := town(1)
	c := build(t, s)
	require.Equal(t, 10, c.Index.PodCount(), "one address of each identity")
	c.Question(c.byName["ns-0/0"][0], c.byName["ns-0/1"][0])
	require.Equal(t, 20, c.Index.PodCount())

	s.Pods[1].Labels, s.Pods[1].Ports = s.Pods[0].Labels, nil
	require.Equal(t, 20, build(t, s).Index.PodCount(), "two pods of an identity disagree on a port")

	s = town(1)
	s.Policies[0].Rules = []types.Rule{{Direction: types.Egress, Verdict: types.Allow,
		Peers: []types.Peer{{CIDR: &types.CIDRPeer{Prefix: pool6, Pods: true}}}, Ports: []types.Port{{Name: "web", Proto: wtypes.ProtoTCP}}}}
	require.Len(t, build(t, s).Prefixes, 1+10, "each pod in the block has a prefix of its own")
}

func TestPodsThatAreGovernedAlikeShareARow(t *testing.T) {
	s := town(2)
	tables, err := build(t, s).Tables(Query{}, s.Ports())
	require.NoError(t, err)
	require.Equal(t, []string{"ns-0/0:80/TCP ns-0/1+8:80/TCP ns-1/0+9:80/TCP node:all world:all",
		"ns-0/0 - . . . .", "ns-0/1+8 I I I . .", "ns-1/0+9 I I I . .", "node . . . - -", "world I I I - -"}, lines(tables[0]))
	require.Len(t, tables[0].Groups, 2)
	require.Len(t, tables[0].Groups[0].Members, 9)
}

func TestATableThatIsTooLargeIsRefused(t *testing.T) {
	s := town(10)
	_, err := tabulator{grouping: newGrouping(Query{}, false, build(t, s)), declared: s.Ports(), most: 100}.tables()
	require.ErrorContains(t, err, "the table would have 13 rows and about 13 columns, but at most 100 cells are allowed; ask for less with --pod or --to, such as --pod ")
}

func TestAnEditOfEveryPolicyAsksOnlyAboutThePeersOfRules(t *testing.T) {
	old, now := town(20), town(20)
	for _, p := range now.Policies {
		p.Rules[0].Ports = []types.Port{{Proto: wtypes.ProtoTCP, Port: 80}}
	}
	differ := newDiffer(build(t, old), build(t, now), Query{})
	d, err := differ.run()
	require.NoError(t, err)
	require.Equal(t, 20+21, differ.compared, "from ns-0/0 and from the node")
	require.Len(t, d.Changes, 1)
	require.Len(t, d.Changes[0].To, 199)
	require.Equal(t, 15, d.Changes[0].Old.MoreRules)
}

func TestADifferenceAsksOnlyWhereItMayBe(t *testing.T) {
	old, now := town(20), town(20)
	now.Policies = append(now.Policies, policyFor("ns-3", "id", "3-4"))
	now.Policies[20].Rules[0].Peers = nil
	differ := newDiffer(build(t, old), build(t, now), Query{})
	d, err := differ.run()
	require.NoError(t, err)
	require.Equal(t, 23, differ.compared, "from 21 groups, the node and the world to the one pod")
	require.Len(t, d.Changes, 2)
	require.Len(t, d.Changes[1].From, 198, "all other pods but ns-0/0, which was allowed before")

	d, err = Diff(build(t, old), build(t, now), Query{Pod: "ns-5/5"})
	require.NoError(t, err)
	require.Equal(t, []string{"[ns-5/5] [ns-3/4] all ports  allow"}, changeLines(d))

	differ = newDiffer(build(t, old), build(t, now), Query{})
	differ.most = 0
	d, err = differ.run()
	require.NoError(t, err)
	require.Equal(t, 200, d.NotAsked)
	require.Equal(t, []string{"[world] [ns-3/4] all ports  allow"}, changeLines(d), "the outside is always compared")
	require.False(t, Difference{NotAsked: 1}.Empty(), "pairs that were not compared may differ")
}

// blocklisted returns a cluster whose pods accept everybody but 1,000 addresses, and the first of these.
func blocklisted(t *testing.T) (*Cluster, netip.Addr) {
	first := netip.MustParseAddr("198.18.0.0")
	p := &types.Policy{Resource: types.Resource{Kind: "P", Name: "blocklist"}}
	deny := types.Rule{Ref: types.RuleRef{Resource: p.Resource, Section: "ingressDeny"}, Verdict: types.Deny}
	for a := first; len(deny.Peers) < 1000; a = a.Next().Next() {
		deny.Peers = append(deny.Peers, types.Peer{CIDR: &types.CIDRPeer{Prefix: netip.PrefixFrom(a, 32)}})
	}
	p.Rules = []types.Rule{deny}

	s := town(1)
	s.Policies = []*types.Policy{p}
	return build(t, s), first
}

func TestAnAddressIsNotComparedWithEachBlockOfALongList(t *testing.T) {
	c, listed := blocklisted(t)
	ends, _ := c.Ends("ns-0/0")
	sp := c.Policy(ends[0])

	peers := 0
	for range sp.FollowedPeers() {
		peers++
	}
	require.Less(t, peers, 10)

	for a, want := range map[netip.Addr]types.Verdict{listed: types.Deny, listed.Next(): types.Allow} {
		from := c.End(a)
		require.Equal(t, want, sp.Matching(nil, c.Index, types.Ingress, from.Identity, from.Prefix, wtypes.ProtoTCP, 80)[0].Entry.Verdict, a)
	}
}
