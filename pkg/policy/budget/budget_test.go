package budget

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

var (
	defaults = Limits{Lines: 1 << 18, Prefixes: 512000, ShareFrom: 2048}
	pool     = netip.MustParsePrefix("10.0.0.0/16")
	toWorld  = types.Rule{
		Peers: []types.Peer{{Labels: new(labels.Equals(labels.Reserved(labels.NameWorldIPv4)))}},
		Ports: []types.Port{{Proto: wtypes.ProtoTCP, Port: 1, End: 65535}, {Proto: wtypes.ProtoUDP, Port: 1, End: 65535}},
	}
)

func (all Objects) with(namespace, name string, rules ...types.Rule) Objects {
	all[namespace+"/"+name] = []*types.Policy{{Resource: types.Resource{Namespace: namespace, Name: name}, Rules: rules}}
	return all
}

func victim() Objects { return Objects{}.with("media", "out", toWorld) }

// addresses returns a rule for the wanted ones of the first addresses in FIRST.0.0.0/8.
func addresses(first byte, count int, wanted func(i int) bool) (r types.Rule) {
	for i := range count {
		if wanted == nil || wanted(i) {
			a := netip.AddrFrom4([4]byte{first, byte(i >> 16), byte(i >> 8), byte(i)})
			r.Peers = append(r.Peers, types.Peer{CIDR: &types.CIDRPeer{Prefix: netip.PrefixFrom(a, 32), Pods: true}})
		}
	}
	return r
}

func names(domain string, count int) (r types.Rule) {
	for i := range count {
		r.Peers = append(r.Peers, types.NameMatch(fmt.Sprintf("h%d.%s", i, domain)).Peer())
	}
	return r
}

func singleRules(r types.Rule) (rules []types.Rule) {
	for _, p := range r.Peers {
		rules = append(rules, types.Rule{Peers: []types.Peer{p}})
	}
	return rules
}

func TestOnlyWhatOverfillsAMapIsClosed(t *testing.T) {
	crossing := victim()
	for bit := range 13 {
		crossing.with("tenant", fmt.Sprintf("%02d", bit), addresses(20, 1<<13, func(i int) bool { return i&(1<<bit) != 0 }))
	}

	for name, c := range map[string]struct {
		all  Objects
		want []string
	}{
		"a long list":                    {victim().with("tenant", "list", addresses(20, 30000, nil)), nil},
		"many names without a wide rule": {Objects{}.with("tenant", "names", names("example", 5000)), nil},
		"clusterwide names":              {victim().with("", "names", names("example", 5000)).with("tenant", "few", names("test", 9)), nil},
		"many names":                     {victim().with("tenant", "names", names("example", 5000)), []string{"tenant/names"}},
		"a list inside the pod prefix":   {victim().with("tenant", "list", addresses(10, 9000, nil)), []string{"tenant/list"}},
		"a rule for each address":        {victim().with("tenant", "list", singleRules(addresses(20, 9000, nil))...), []string{"tenant/list"}},
		"lists that cross":               {crossing, []string{"tenant/12"}},
		"the namespace's other policies fit": {
			victim().with("tenant", "a", names("example", 5000)).with("tenant", "b", names("test", 9)).with("tenant", "c", addresses(20, 9000, nil)),
			[]string{"tenant/a"},
		},
		"two authors": {
			victim().with("one", "names", names("one", 5000)).with("two", "names", names("two", 6000)).with("three", "names", names("three", 1500)),
			[]string{"one/names", "two/names"},
		},
	} {
		t.Run(name, func(t *testing.T) { assert.Equal(t, c.want, defaults.Excess(c.all, []netip.Prefix{pool})) })
	}
}

func TestAListThatOverfillsTheIPCacheIsClosed(t *testing.T) {
	small := Limits{Lines: 1 << 18, Prefixes: 4000, ShareFrom: 1}
	all := Objects{}.with("tenant", "list", addresses(20, 5000, nil)).with("other", "list", addresses(30, 500, nil))
	assert.Equal(t, []string{"tenant/list"}, small.Excess(all, nil))
}

func TestWithoutSharingEachPrefixCounts(t *testing.T) {
	unshared := Limits{Lines: defaults.Lines, Prefixes: defaults.Prefixes}
	assert.Equal(t, []string{"tenant/list"}, unshared.Excess(victim().with("tenant", "list", addresses(20, 9000, nil)), nil))
}

func TestTheClosedFormKeepsPodsAndDeniesMore(t *testing.T) {
	pods := types.Peer{Labels: new(labels.NewSelector())}
	allow, mixed, deny := addresses(20, 2, nil), names("example", 2), addresses(20, 2, nil)
	mixed.Peers = append(mixed.Peers, pods)
	allow.Verdict, mixed.Verdict, deny.Verdict = types.Allow, types.Allow, types.Deny
	original := Objects{}.with("tenant", "p", allow, mixed, deny, types.Rule{})["tenant/p"]

	rules := Closed(original)[0].Rules

	assert.Equal(t, []types.Peer{}, rules[0].Peers)
	assert.Equal(t, []types.Peer{pods}, rules[1].Peers)
	assert.Equal(t, []types.Peer{
		{CIDR: &types.CIDRPeer{Prefix: netip.MustParsePrefix("0.0.0.0/0"), Pods: true}},
		{CIDR: &types.CIDRPeer{Prefix: netip.MustParsePrefix("::/0"), Pods: true}},
	}, rules[2].Peers)
	assert.Nil(t, rules[3].Peers)
	assert.Len(t, original[0].Rules[0].Peers, 2)
}

func TestServerNamesCountAndAreClosedLikeOtherNames(t *testing.T) {
	tls := types.Rule{Direction: types.Egress, Verdict: types.Allow, L7: &types.L7{Parser: types.ParserTLS}}
	for _, p := range names("example", 5000).Peers {
		tls.L7.ServerNames = append(tls.L7.ServerNames, p.Name)
	}
	all := victim().with("tenant", "tls", tls)

	assert.True(t, Matters(all["tenant/tls"][0]))
	assert.Equal(t, []string{"tenant/tls"}, defaults.Excess(all, nil))

	closed := Closed(all["tenant/tls"])
	assert.Empty(t, types.NameSelectors(closed))
	assert.Equal(t, []types.Peer{}, closed[0].Rules[0].Peers)
}
