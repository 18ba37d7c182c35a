package policy_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/l7"
	"github.com/weirnet/weir/pkg/policy/oracle"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/standin"
	wtypes "github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

var (
	// No rule is extended to these. The last three belong to nodes.
	balancerAddrs = []netip.Addr{addr("203.0.113.10"), addr("2001:db8::10"), addr("203.0.113.200"), addr("10.0.1.1"), addr("10.0.1.2"), addr("fd00:1::2")}
	dnsCacheAddrs = []netip.Addr{addr("169.254.20.10"), addr("10.96.0.10"), addr("fd00:53::10")}
	serviceProbes = []probe{{wtypes.ProtoUDP, 53}, {wtypes.ProtoTCP, 80}, {wtypes.ProtoTCP, 53}, {wtypes.ProtoTCP, 8080}}
)

func genSubset[T comparable](t *rapid.T, of []T, least, most int, label string) []T {
	return rapid.SliceOfNDistinct(rapid.SampledFrom(of), least, most, rapid.ID[T]).Draw(t, label)
}

func genRarely(t *rapid.T, label string) bool {
	return rapid.IntRange(0, 7).Draw(t, label) == 7
}

func genService(t *rapid.T, namespace, name string) oracle.Service {
	s := oracle.Service{
		Namespace: namespace,
		Name:      name,
		Selector:  rapid.SampledFrom([]map[string]string{{"role": "server"}, {"role": "server"}, {"role": "server", "app": "a"}, {"app": "b"}, nil}).Draw(t, "selector"),
	}

	targets := []oracle.ServicePort{{Target: 80}, {Target: 8080}, {TargetName: "http"}, {Target: 53}, {TargetName: "dns"}}
	for _, p := range genSubset(t, serviceProbes, 2, 4, "ports") {
		port := rapid.SampledFrom(targets).Draw(t, "target")
		port.Proto, port.Port = p.proto, p.port
		s.Ports = append(s.Ports, port)
	}
	return s
}

// genServiceWorld makes a world whose first pod is the client. It may be a backend too.
func genServiceWorld(t *rapid.T) *oracle.World {
	w := genWorld(t, false)
	namespaces := rapid.SampledFrom([]string{"x", "kube-system", "x", "y"})
	for i := 1; i < len(w.Pods); i++ {
		pod := &w.Pods[i]
		pod.Labels = podLabels(namespaces.Draw(t, "namespace"), rapid.SampledFrom([]string{"a", "b"}).Draw(t, "app"))
		pod.Labels = pod.Labels.With(labels.New(labels.SourceK8s, "role", "server"))
		if genRarely(t, "one family") {
			pod.Addrs = genSubset(t, pod.Addrs, 1, 1, "family")
		}
	}

	here := &w.Nodes[0]
	here.DNSCache = genSubset(t, dnsCacheAddrs, 2, 3, "DNS cache")
	here.Addrs = append(here.Addrs, here.DNSCache...)
	dns := genService(t, "kube-system", "kube-dns")
	dns.DNS = true
	w.Services = append(w.Services, dns)

	for i := range rapid.IntRange(1, 2).Draw(t, "services") {
		namespace := rapid.SampledFrom([]string{"x", "x", "y"}).Draw(t, "namespace")
		w.Services = append(w.Services, genService(t, namespace, fmt.Sprint("s", i)))
	}
	return w
}

// genBackendPolicy makes egress rules that often match some or all backends of a Service.
func genBackendPolicy(t *rapid.T) *types.Policy {
	servers := labels.Equals(labels.New(labels.SourceK8s, "role", "server"))
	appA := labels.Equals(labels.New(labels.SourceK8s, "app", "a"))
	block := types.CIDRPeer{Prefix: prefix("10.0.0.0/29"), Pods: true}
	peers := [][]types.Peer{{{Labels: &servers}}, {{Labels: &appA}}, {{CIDR: &block}}, {genPeer(t), genPeer(t)}, nil}
	ports := [][]types.Port{
		{{Proto: wtypes.ProtoTCP, Port: 53, End: 8080}, {Proto: wtypes.ProtoUDP, Port: 53, End: 8080}},
		{{Proto: wtypes.ProtoTCP, Port: 80}, {Proto: wtypes.ProtoUDP, Port: 53}},
		{{Proto: wtypes.ProtoTCP, Name: "http"}, {Proto: wtypes.ProtoUDP, Name: "dns"}},
	}

	p := &types.Policy{Resource: types.Resource{Name: "backends"}, IsolatesEgress: !genRarely(t, "open")}
	for i := range rapid.IntRange(2, 7).Draw(t, "rules") {
		r := types.Rule{
			Ref:       types.RuleRef{Resource: p.Resource, Section: "egress", Index: i},
			Direction: types.Egress,
			Verdict:   types.Allow,
			Peers:     rapid.SampledFrom(peers).Draw(t, "peers"),
			Ports:     rapid.SampledFrom(ports).Draw(t, "ports"),
			Tier:      rapid.SampledFrom([]types.Tier{types.TierNormal, types.TierAdmin, types.TierBaseline}).Draw(t, "tier"),
			Priority:  rapid.SampledFrom([]uint16{0, 7}).Draw(t, "priority"),
		}
		switch {
		case genRarely(t, "deny"):
			r.Verdict = types.Deny
		case r.Tier.Ordered():
			r.Verdict = rapid.SampledFrom([]types.Verdict{types.Allow, types.Pass}).Draw(t, "verdict")
		default:
			names := []types.NameMatch{types.NameMatch(fmt.Sprint("*.", i%4))}
			r.L7 = rapid.SampledFrom([]*types.L7{
				nil,
				{Parser: types.ParserTLS, ServerNames: names},
				{Parser: types.ParserDNS, DNS: names},
				{Parser: types.ParserHTTP, HTTP: []types.HTTPMatch{{Path: fmt.Sprint("/", i%4)}}},
			}).Draw(t, "L7")
		}
		p.Rules = append(p.Rules, r)
	}
	return p
}

// genSplitPolicy divides each rule of genBackendPolicy between the two apps. The halves sometimes differ.
func genSplitPolicy(t *rapid.T) *types.Policy {
	p := genBackendPolicy(t)
	p.Resource.Name = "split"
	whole := p.Rules
	p.Rules = nil

	for _, r := range whole {
		for _, app := range []string{"a", "b"} {
			if genRarely(t, "uneven") {
				r = rapid.SampledFrom(whole).Draw(t, "half")
			}
			r.Ref = types.RuleRef{Resource: p.Resource, Section: "egress", Index: len(p.Rules)}
			r.Peers = []types.Peer{{Labels: new(labels.Equals(labels.New(labels.SourceK8s, "app", app)))}}
			p.Rules = append(p.Rules, r)
		}
	}
	return p
}

func workloadService(s oracle.Service) *workload.Service {
	out := &workload.Service{Namespace: s.Namespace, Name: s.Name, Selector: s.Selector}
	out.Exposure = &workload.Exposure{LoadBalancers: balancerAddrs, NodePorts: make([]uint16, len(s.Ports))}
	if s.DNS {
		out.ClusterIPs = []netip.Addr{addr("10.96.0.10"), addr("fd00:53::10")}
	}
	for _, p := range s.Ports {
		out.Ports = append(out.Ports, workload.ServicePort{
			NamedPort: workload.NamedPort{Proto: p.Proto, Port: p.Port},
			Target:    workload.PortRef{Name: p.TargetName, Number: p.Target},
		})
	}
	return out
}

// claimedBackends looks up the backends of a claim, as the agent does at run time.
func claimedBackends(w *oracle.World, s *workload.Service, claim standin.Claim) (out []standin.Backend) {
	for _, pod := range w.Pods {
		own := map[string]string{}
		for _, l := range pod.Labels {
			own[l.Key] = l.Value
		}
		var named []workload.NamedPort
		for p, number := range pod.NamedPorts {
			named = append(named, workload.NamedPort{Name: p.Name, Proto: p.Proto, Port: number})
		}

		target, hasTarget := claim.Port.TargetIn(named)
		if !hasTarget || own[labels.KeyPodNamespace] != s.Namespace || !s.Selects(workload.LabelsOf(own)) {
			continue
		}
		for _, a := range pod.Addrs {
			out = append(out, standin.Backend{Addr: netip.AddrPortFrom(a, target), Labels: pod.Labels, NamedPorts: named})
		}
	}
	return out
}

func standInsOf(w *oracle.World) *standin.Set {
	var services []*workload.Service
	for _, s := range w.Services {
		services = append(services, workloadService(s))
	}

	claims := standin.Node{DNSCache: w.Nodes[0].DNSCache}.Claims(services)
	var frontends []*standin.Frontend
	for _, s := range services {
		for _, claim := range claims[s.Key()] {
			frontends = append(frontends, &standin.Frontend{
				Frontend: claim.Frontend,
				Service:  s.Key(),
				Backends: claimedBackends(w, s, claim),
			})
		}
	}
	return standin.NewSet(frontends)
}

// newServiceCluster makes a cluster with a prefix identity for each frontend.
func newServiceCluster(w *oracle.World, policies []*types.Policy, mode types.Mode, standIns *standin.Set) *cluster {
	onlyForPrefixes := &types.Policy{}
	for _, f := range standIns.All() {
		onlyForPrefixes.Rules = append(onlyForPrefixes.Rules, types.Rule{Peers: []types.Peer{f.Peer()}})
	}

	c := newCluster(w, append(slices.Clone(policies), onlyForPrefixes), mode)
	c.policies = policies
	return c
}

// oracleOutcomes remembers the passing requests of each proxy, because the oracle compiles expressions at every call.
type oracleOutcomes map[string][]string

func (known oracleOutcomes) of(j oracle.Judgement) []string {
	if j.Proxy == nil {
		return []string{j.Verdict.String()}
	}

	key := fmt.Sprintf("%#v", *j.Proxy)
	if _, ok := known[key]; !ok {
		known[key] = passing(j.Proxy.AllowsHTTP, j.Proxy.AllowsDNS, j.Proxy.AllowsTLS)
	}
	return known[key]
}

func TestRulesForBackendsAllowTheDNSCacheAsTheOracleSays(t *testing.T) {
	outcomes := oracleOutcomes{}
	var clusters, caches, proxied int
	property := func(t *rapid.T) {
		w := genServiceWorld(t)
		withoutServices := &oracle.World{Pods: w.Pods, Nodes: w.Nodes}
		policies := append(genPolicies(t), genBackendPolicy(t))
		if rapid.Bool().Draw(t, "split rules") {
			policies = append(policies, genSplitPolicy(t))
		}
		if genRarely(t, "more L7") {
			policies = append(policies, genL7Policy(t))
		}
		standIns := standInsOf(w)
		c := newServiceCluster(w, policies, genMode(t), standIns)
		clusters++

		px, client := newProxy(), w.Pods[0]
		subject := policy.Subject{Identity: c.number(client.Labels), Labels: client.Labels, NamedPorts: client.NamedPorts, StandIns: standIns}
		ms := fromScratch(t, policy.Resolve(subject, policies, c.mode, c.numberOf).WithSets(px.number), c.index)

		for _, peer := range slices.Concat(balancerAddrs, dnsCacheAddrs, w.Pods[1].Addrs) {
			id, where := c.locate(peer)
			who, _ := c.index.Labels(id)
			px.server = l7.Hello{Outside: who.HasWorld()}
			for _, p := range serviceProbes {
				call := oracle.Connection{Src: client.Addrs[0], Dst: peer, Proto: p.proto, Port: p.port}
				want := oracle.Judge(w, policies, c.mode, call).Egress
				got := ms.Decide(types.Egress, id, where, p.proto, p.port)
				if want.Ref.Kind != types.KindParserConflict { // the proxy finds a conflict between two planes
					check(t, c, client, peer, p, types.Egress, got, want)
				}
				require.Equal(t, outcomes.of(want), px.outcome(got.Verdict, got.L7), "requests to %s %v", peer, p)

				before := oracle.Judge(withoutServices, policies, c.mode, call).Egress
				switch {
				case want.Verdict == types.Deny || before.Verdict == types.Allow:
				case want.Proxy != nil:
					proxied++
				default:
					caches++
				}
			}
		}
	}

	// The counts of a single round vary too much for a minimum.
	const rounds = 5
	for range rounds {
		rapid.Check(t, property)
	}
	t.Logf("allowed only for a Service in %d clusters: %d to caches, %d through the proxy", clusters, caches, proxied)
	if clusters >= rounds*100 { // not with fewer checks than the default
		require.Greater(t, caches, clusters/100)
		require.Greater(t, proxied, clusters/20)
	}
}
