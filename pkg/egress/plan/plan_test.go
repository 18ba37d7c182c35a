package plan

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/workload"
)

var nodes = []*workload.Node{
	{Name: "n3", Labels: map[string]string{"role": "egress", "zone": "b"}},
	{Name: "n2", Labels: map[string]string{"role": "egress", "zone": "a"}},
	{Name: "n1", Labels: map[string]string{"zone": "a"}},
	{Name: workload.APIServerService, APIServer: true},
}

// planOf takes for each policy its metadata and its spec, in flow style without the outer braces.
func planOf(t testing.TB, policies ...[2]string) *Plan {
	t.Helper()
	var texts []string
	for _, p := range policies {
		texts = append(texts, fmt.Sprintf("apiVersion: cilium.io/v2\nkind: %s\nmetadata: {%s}\nspec: {%s}\n", egress.Kind, p[0], p[1]))
	}

	objects, err := k8s.Decode([]byte(strings.Join(texts, "---\n")), "")
	require.NoError(t, err)
	translated, err := k8s.TranslateAll(objects, k8s.Options{})
	require.NoError(t, err)
	return New(translated, nodes)
}

func podOf(name, app, node string) Pod {
	return Pod{Key: "shop/" + name, Node: node, Labels: labels.NewLabelArray(
		labels.New(labels.SourceK8s, labels.KeyPodNamespace, "shop"),
		labels.New(labels.SourceK8s, labels.KeyNamespaceLabels+".team", "money"),
		labels.New(labels.SourceK8s, "app", app),
	)}
}

func describe(p *Plan, pod Pod, destination string) string {
	a := netip.MustParseAddr(destination)
	if e := p.Lookup(pod, a); e != nil {
		return e.Path(a, "").String()
	}
	return "usual"
}

const (
	everyPod   = "selectors: [{podSelector: {}}], "
	everywhere = `destinationCIDRs: [0.0.0.0/0, "::/0"], `
	byRole     = "egressGateway: {nodeSelector: {matchLabels: {role: egress}}"
)

func TestEachFormOfAGateway(t *testing.T) {
	const moving = "name: a, annotations: {weir.net/failover: address}"
	for _, c := range []struct{ name, metadata, spec, destination, want string }{
		{
			name: "the first node by name", metadata: "name: a", spec: everywhere + byRole + ", egressIP: 198.51.100.80}",
			destination: "203.0.113.1", want: "leaves by n2 as 198.51.100.80",
		},
		{
			name: "the egressIP as the destination", metadata: "name: a", spec: everywhere + byRole + ", egressIP: 198.51.100.80}",
			destination: "198.51.100.80", want: "leaves by n2 as the pod itself, and ends at that node",
		},
		{
			name: "a moving address as the destination", metadata: moving, spec: "destinationCIDRs: [0.0.0.0/0], " + byRole + ", egressIP: 198.51.100.80}",
			destination: "198.51.100.80", want: "is dropped, because a moving egress address takes only replies",
		},
		{
			name: "the other family of an egressIP", metadata: "name: a", spec: everywhere + byRole + ", egressIP: 198.51.100.80}",
			destination: "2001:db8::1", want: "leaves by n2 as the address of the device with 198.51.100.80",
		},
		{
			name: "an interface", metadata: "name: a", spec: everywhere + byRole + ", interface: eth1}",
			destination: "2001:db8::1", want: "leaves by n2 as the address of eth1",
		},
		{
			name: "every node but the API server", metadata: "name: a, annotations: {weir.net/failover: node}", spec: everywhere + "egressGateway: {nodeSelector: {}}",
			destination: "203.0.113.1", want: "leaves by n1 or n2 or n3 as the address of its default route's device",
		},
		{
			name: "a moving address", metadata: moving, spec: "destinationCIDRs: [0.0.0.0/0], " + byRole + ", egressIP: 198.51.100.80}",
			destination: "203.0.113.1", want: "leaves by n2 or n3 as 198.51.100.80",
		},
		{
			name: "no node", metadata: "name: a", spec: everywhere + "egressGateway: {nodeSelector: {matchLabels: {role: none}}}",
			destination: "203.0.113.1", want: "is dropped, because no node matches the gateway's nodeSelector",
		},
		{
			name: "the list replaces the single gateway", metadata: "name: a",
			spec:        everywhere + byRole + "}, egressGateways: [{nodeSelector: {matchLabels: {zone: b}}, egressIP: 198.51.100.3}]",
			destination: "203.0.113.1", want: "leaves by n3 as 198.51.100.3",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := planOf(t, [2]string{c.metadata, everyPod + c.spec})
			assert.Equal(t, c.want, describe(p, podOf("web", "web", "n1"), c.destination))
		})
	}
}

func TestSelectorsMeanWhatTheyMeanInCilium(t *testing.T) {
	const (
		billing = "podSelector: {matchLabels: {app: billing}}"
		zoneB   = "nodeSelector: {matchLabels: {zone: b}}"
	)
	for _, c := range []struct {
		selectors, node string
		want            bool
	}{
		{"", "n1", false},
		{"{" + billing + "}", "n1", true},
		{"{podSelector: {matchLabels: {app: web}}}, {" + billing + "}", "n1", true},
		{"{podSelector: {matchLabels: {io.kubernetes.pod.namespace: shop}}}", "n1", true},
		{"{podSelector: {matchLabels: {io.kubernetes.pod.namespace: other}}}", "n1", false},
		{"{namespaceSelector: {matchLabels: {team: money}}}", "n1", true},
		{"{namespaceSelector: {matchLabels: {team: other}}, " + billing + "}", "n1", false},
		{"{" + billing + ", " + zoneB + "}", "n3", true},
		{"{" + billing + ", " + zoneB + "}", "n1", false},
		{"{" + billing + ", " + zoneB + "}", "not known yet", true},
		{"{" + billing + "}, {podSelector: {matchLabels: {app: web}}, " + zoneB + "}", "n1", false}, // it limits all members
	} {
		p := planOf(t, [2]string{"name: a", "selectors: [" + c.selectors + "], " + everywhere + byRole + "}"})
		assert.Equal(t, c.want, len(p.ExitsOf(podOf("b", "billing", c.node))) == 1, "[%s] on %s", c.selectors, c.node)
		assert.Len(t, p.Exits(), 1)
	}
}

func TestSeveralGatewaysShareThePods(t *testing.T) {
	p := planOf(t, [2]string{"name: a", everyPod + everywhere + "egressGateways: [{nodeSelector: {}, egressIP: 198.51.100.1}, {nodeSelector: {}, egressIP: 198.51.100.2}]"})

	count := map[string]int{}
	for i := range 200 {
		count[p.ExitsOf(podOf(fmt.Sprint("web-", i), "web", "n1"))[0].ID()]++
	}
	assert.InDelta(t, 100, count["a/0"], 25)
	assert.Equal(t, 200, count["a/0"]+count["a/1"])
}

// Nodes of two releases exchange these addresses during an upgrade.
func TestTheMACNamesTheSource(t *testing.T) {
	for want, source := range map[string]egress.Source{
		"03:5e:da:b2:82:63": {},
		"03:89:a4:46:ac:72": {Address: netip.MustParseAddr("198.51.100.80")},
		"03:d3:61:c7:44:39": {Interface: "eth1"},
	} {
		assert.Equal(t, want, (&Exit{Source: source}).MAC().String())
	}
}

// naiveWinner tries every destination of every policy, which come sorted by name.
func naiveWinner(policies []*types.Policy, a netip.Addr) (name string) {
	longest := -1
	for _, p := range policies {
		for _, d := range p.Gateway.Destinations {
			excludes := func(x netip.Prefix) bool { return x.Contains(a) && x.Bits() >= d.Bits() }
			if d.Contains(a) && !slices.ContainsFunc(p.Gateway.Excluded, excludes) && d.Bits() > longest {
				name, longest = p.Resource.Name, d.Bits()
			}
		}
	}
	return name
}

// routed looks an address up as a routing table does.
func routed(routes []Route, a netip.Addr) *Exit {
	best := Route{}
	for _, r := range routes {
		if r.Prefix.Contains(a) && r.Prefix.Bits() > best.Prefix.Bits() {
			best = r
		}
	}
	return best.Exit
}

func FuzzRoutesAgreeWithANaiveModel(f *testing.F) {
	for seed := range uint64(300) {
		f.Add(seed)
	}

	// All prefixes are at most five bits long, so these addresses stand for all.
	var addresses []netip.Addr
	for i := range byte(32) {
		addresses = append(addresses, netip.AddrFrom4([4]byte{i << 3}), netip.AddrFrom16([16]byte{i << 3}))
	}
	nameOf := func(e *Exit) string {
		if e == nil {
			return ""
		}
		return e.Resource.Name
	}

	f.Fuzz(func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		prefixes := func(most int) (out []netip.Prefix) {
			for range random.IntN(most + 1) {
				out = append(out, netip.PrefixFrom(addresses[random.IntN(len(addresses))], random.IntN(6)).Masked())
			}
			slices.SortFunc(out, netip.Prefix.Compare)
			return slices.Compact(out)
		}

		pod := podOf("web", "web", "n1")
		var all, selecting []*types.Policy
		for i := range 1 + random.IntN(5) {
			app := []string{"web", "web", "other"}[random.IntN(3)]
			p := &types.Policy{
				Resource: types.Resource{Name: fmt.Sprint("p", i)},
				Subject:  labels.Equals(labels.New(labels.SourceK8s, "app", app)),
				Gateway:  &egress.Policy{Destinations: prefixes(5), Excluded: prefixes(3), Gateways: make([]egress.Gateway, random.IntN(3))},
			}
			all = append(all, p)
			if app == "web" {
				selecting = append(selecting, p)
			}
		}
		random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })

		p := New(all, nodes)
		routes := Routes(p.ExitsOf(pod))
		for _, a := range addresses {
			want := naiveWinner(selecting, a)
			require.Equal(t, want, nameOf(p.Lookup(pod, a)), "the lookup of %s", a)
			require.Equal(t, want, nameOf(routed(routes, a)), "the route to %s", a)
		}
	})
}
