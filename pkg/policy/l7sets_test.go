package policy_test

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/l7"
	"github.com/weirnet/weir/pkg/policy/oracle"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// proxy numbers and compiles sets, as the repository and the proxy do.
type proxy struct {
	numbers map[string]types.L7SetID
	sets    map[types.L7SetID]*l7.Set
	server  l7.Hello // without a name
}

func newProxy() *proxy {
	return &proxy{map[string]types.L7SetID{}, map[types.L7SetID]*l7.Set{types.L7Everything: l7.Everything}, l7.Hello{}}
}

func (p *proxy) number(s types.L7Set) types.L7SetID {
	key := s.Key()
	if p.numbers[key] == 0 {
		p.numbers[key] = types.L7SetID(len(p.sets))
		p.sets[p.numbers[key]], _ = l7.Compile(s)
	}
	return p.numbers[key]
}

// passing lists the requests that pass. Rule n allows the path /n or the name x.n.
func passing(http func(method, path string) bool, dns func(string) bool, tls func(name string, encrypted bool) bool) (out []string) {
	for _, n := range []string{"0", "1", "2", "3", "4"} {
		if http("GET", "/"+n) {
			out = append(out, "/"+n)
		}
		for _, encrypted := range []bool{false, true} {
			if tls("x."+n, encrypted) {
				out = append(out, fmt.Sprint("TLS ", n, encrypted))
			}
		}
		if dns("x." + n) {
			out = append(out, "x."+n)
		}
	}
	return out
}

// outcome is "deny", "allow" for a direct connection, or the requests that pass the proxy.
func (p *proxy) outcome(v types.Verdict, ids [2]types.L7SetID) []string {
	a, b := p.sets[ids[0]], p.sets[ids[1]]
	switch {
	case ids[0] == 0:
		return []string{v.String()}
	case l7.ParserOf(a, b) == types.ParserNone:
		return []string{"deny"}
	}
	return passing(func(method, path string) bool {
		d, _ := l7.Receive(method, path, "", nil).Match(a, b)
		return d.Allowed
	},
		func(name string) bool { return l7.MatchDNS(name, a, b).Allowed },
		func(name string, encrypted bool) bool {
			h := p.server
			h.ServerName, h.Encrypted = name, encrypted
			return l7.MatchTLS(h, a, b).Allowed
		})
}

// genL7Policy makes rules that overlap often, in all three planes.
func genL7Policy(t *rapid.T) *types.Policy {
	p := &types.Policy{Resource: types.Resource{Name: "l7"}, IsolatesIngress: rapid.IntRange(0, 3).Draw(t, "open") < 3}
	p.IsolatesEgress = p.IsolatesIngress
	peers := [][]types.Peer{nil, {{Labels: &selectors[1]}}, {{Labels: &selectors[6]}}, {{Labels: &selectors[6]}, {Entity: types.EntityAll}},
		{types.NameMatch("a.test").Peer()}, {{CIDR: &types.CIDRPeer{Prefix: prefix("0.0.0.0/0"), Pods: true}}}, {genPeer(t), genPeer(t)}}
	usual := rapid.SampledFrom([]string{"http", "tls"}).Draw(t, "usual")
	for i := range rapid.IntRange(3, 8).Draw(t, "rules") {
		port := rapid.SampledFrom([]types.Port{{Port: 80}, {Port: 80, End: 81}, {Port: 64, End: 9000}, {Name: "http"}}).Draw(t, "port")
		port.Proto = wtypes.ProtoTCP
		r := types.Rule{Verdict: types.Allow, Ports: []types.Port{port}, Peers: rapid.SampledFrom(peers).Draw(t, "peers"),
			Priority: rapid.SampledFrom([]uint16{0, 0, 0, 0, 7}).Draw(t, "priority")}
		kind := rapid.SampledFrom([]string{usual, usual, "plain", usual, "dns"}).Draw(t, "kind")
		for _, r.Direction = range []types.Direction{types.Ingress, types.Egress} {
			r.Ref = types.RuleRef{Resource: p.Resource, Section: r.Direction.String(), Index: i}
			if kind == "dns" && r.Direction == types.Egress {
				r.L7 = &types.L7{Parser: types.ParserDNS, DNS: []types.NameMatch{types.NameMatch(fmt.Sprint("*.", i%4))}}
			} else if kind == "tls" {
				r.L7 = &types.L7{Parser: types.ParserTLS, ServerNames: []types.NameMatch{types.NameMatch(fmt.Sprint("*.", i%4))}, DenyECH: i%3 == 0}
			} else if kind != "plain" {
				r.L7 = &types.L7{Parser: types.ParserHTTP, HTTP: []types.HTTPMatch{{Path: fmt.Sprint("/", i%4)}}}
			}
			p.Rules = append(p.Rules, r)
		}
	}
	return p
}

// The map state with its sets, and Matching, let exactly the requests pass that the oracle
// allows. A map state that was cut to fit lets no others pass.
func TestRequestsPassAsTheOracleSays(t *testing.T) {
	oracleSays := map[string][]string{} // the oracle compiles expressions at every call
	rapid.Check(t, func(t *rapid.T) {
		c := newCluster(genWorld(t, false), append(genPolicies(t), genL7Policy(t)), genMode(t))
		named := addr("203.0.113.10")
		lookedUp := []types.NameMatch{"*.0", "*.1", "a.test"}
		names := types.NameLabels(named, lookedUp)
		c.world.Outside = map[netip.Addr]labels.LabelArray{named: names}
		px, subject := newProxy(), c.world.Pods[0]
		sp := c.resolve(subject).WithSets(px.number)
		before := fromScratch(t, sp, c.index)
		c.index, _ = c.index.Apply(policy.Events{Added: identity.IdentityMap{c.number(names): names}})
		ms := fromScratch(t, sp, c.index)
		require.True(t, maps.Equal(ms, sp.Update(before, c.index, map[identity.NumericIdentity]bool{c.number(names): true})), "updated in place")
		cut, _ := ms.Fit(rapid.IntRange(len(ms)/2, len(ms)).Draw(t, "room"))
		for _, peer := range c.addrs() {
			id, where := c.locate(peer)
			who, _ := c.index.Labels(id)
			px.server = l7.Hello{Outside: who.HasWorld()}
			if peer == named {
				id, px.server.LookedUp = c.number(names), lookedUp
			}
			for _, p := range probes[:6] {
				for dir, j := range map[types.Direction]oracle.Judgement{
					types.Ingress: oracle.Judge(c.world, c.policies, c.mode, oracle.Connection{Src: peer, Dst: subject.Addrs[0], Proto: p.proto, Port: p.port}).Ingress,
					types.Egress:  oracle.Judge(c.world, c.policies, c.mode, oracle.Connection{Src: subject.Addrs[0], Dst: peer, Proto: p.proto, Port: p.port}).Egress,
				} {
					want := []string{j.Verdict.String()}
					if j.Proxy != nil {
						key := fmt.Sprintf("%#v", *j.Proxy)
						if oracleSays[key] == nil {
							oracleSays[key] = passing(j.Proxy.AllowsHTTP, j.Proxy.AllowsDNS, j.Proxy.AllowsTLS)
						}
						want = oracleSays[key]
					}
					d := ms.Decide(dir, id, where, p.proto, p.port)
					require.Equal(t, want, px.outcome(d.Verdict, d.L7), "map state: %s %s %v", dir, peer, p)

					var sets [2]types.L7SetID
					matches := sp.Matching(nil, c.index, dir, id, where, p.proto, p.port)
					if rules := sp.Direction(dir).Proxied(matches); rules != nil {
						sets[0] = px.number(sp.Direction(dir).L7Set(rules))
					}
					require.Equal(t, want, px.outcome(matches[0].Entry.Verdict, sets), "matching: %s %s %v", dir, peer, p)
					require.Equal(t, j.Ref.Key(), matches[0].Ref.Key())
					if j.Ref.Kind != types.KindParserConflict { // the proxy finds a conflict between two planes
						check(t, c, subject, peer, p, dir, d, j)
					}
					if d = cut.Decide(dir, id, where, p.proto, p.port); d.Verdict == types.Allow && !slices.Contains(want, "allow") {
						require.Subset(t, append([]string{"deny"}, want...), px.outcome(d.Verdict, d.L7), "cut: %s %s %v", dir, peer, p)
					}
				}
			}
		}
	})
}

func TestARedirectWithoutANumberDenies(t *testing.T) {
	p := &types.Policy{Rules: []types.Rule{{Verdict: types.Allow, L7: &types.L7{Parser: types.ParserHTTP}}}}
	ms, err := policy.Resolve(policy.Subject{}, []*types.Policy{p}, types.ModeDefault, func(types.RuleRef) types.RuleID { return 1 }).MapState(policy.NewIndex(nil))
	require.NoError(t, err)
	require.Equal(t, types.Deny, ms.Decide(types.Ingress, 1000, 0, wtypes.ProtoTCP, 80).Verdict)
}
