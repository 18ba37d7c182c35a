package lbipam

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"pgregory.net/rapid"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/service/lbconfig"
)

// network gives out 192.0.2.1 to 192.0.2.6, of which the node has .2.
const network = `allowFirstLastIPs: "No", blocks: [{cidr: 192.0.2.0/29}]`

// service has addresses that are written as ".1".
type service struct{ has, wants, key, namespace, spec string }

func expand(text string) string { return strings.ReplaceAll(text, ".", "192.0.2.") }

func clusterOf(t require.TestingT, pool string, services []service) (c lbconfig.Cluster) {
	var o lbconfig.Object
	require.NoError(t, yaml.Unmarshal([]byte("spec: {"+pool+"}"), &o))
	c.Objects = append(c.Objects, lbconfig.Kinds[0].Resolve(o, ""))
	require.Empty(t, c.Objects[0].Problem)
	require.NoError(t, yaml.Unmarshal([]byte("[{metadata: {name: n1}, status: {addresses: [{type: InternalIP, address: 192.0.2.2}]}}]"), &c.Nodes))
	for i, given := range services {
		var s lbconfig.Service
		require.NoError(t, yaml.Unmarshal(fmt.Appendf(nil, `{metadata: {name: s%d, namespace: %s, annotations: {io.cilium/lb-ipam-ips: %q, lbipam.cilium.io/sharing-key: %q}},
  spec: {type: LoadBalancer, ipFamilies: [IPv4], ports: [{port: 8%[1]d}]}, status: {loadBalancer: {ingress: [{ip: %[5]q}]}}}`,
			i, cmp.Or(given.namespace, "x"), expand(given.wants), given.key, expand(given.has)), &s))
		require.NoError(t, yaml.Unmarshal([]byte("{"+given.spec+"}"), &s.Spec))
		c.Services = append(c.Services, s)
	}
	return c
}

func write(s *lbconfig.Service, a Assignment) {
	s.Status.LoadBalancer.Ingress = nil
	for _, addr := range a.Addrs {
		s.Status.LoadBalancer.Ingress = append(s.Status.LoadBalancer.Ingress, corev1.LoadBalancerIngress{IP: addr.String()})
	}
}

func TestAssignmentsSettle(t *testing.T) {
	const local, dual = "externalTrafficPolicy: Local, selector: ", "ipFamilies: [IPv4, IPv6], ipFamilyPolicy: "
	for name, c := range map[string]struct {
		pool     string
		services []service
		want     string
	}{
		"a node's address is left out":           {network, []service{{}, {}, {wants: ".2"}}, "[.1] [.3] []InUse"},
		"statuses come first, and then requests": {network, []service{{}, {wants: ".3"}, {wants: ".1"}, {has: ".1"}}, "[.4] [.3] []InUse [.1]"},
		"a shrunk pool takes nothing away":       {network, []service{{has: ".99"}}, "[.99]OutsidePool"},
		"a disabled pool gives nothing new":      {network + ", disabled: true", []service{{has: ".1"}, {}}, "[.1] []NoFreeAddress"},
		"the first address is reserved":          {network, []service{{wants: ".0"}}, "[]Reserved"},
		"a wrong request keeps the address":      {network, []service{{has: ".1", wants: ".77"}, {has: ".3", wants: "x"}, {wants: "x"}}, "[.1]NoPool [.3]InvalidRequest []InvalidRequest"},
		"two Services swap":                      {network, []service{{has: ".1", wants: ".3"}, {has: ".3", wants: ".1"}}, "[.3] [.1]"},
		"the older one keeps a duplicate":        {network, []service{{has: ".4"}, {has: ".4"}}, "[.4] [.1]"},
		"a key shares an address":                {network, []service{{key: "k"}, {key: "k", has: ".5"}, {key: "k", has: ".5"}}, "[.5] [.5] [.5]"},
		"equal ports do not share":               {network, []service{{key: "k"}, {key: "k", spec: "ports: [{port: 80}]"}}, "[.1] [.3]"},
		"namespaces do not share":                {network, []service{{key: "k"}, {key: "k", namespace: "z"}}, "[.1] [.3]"},
		"Local shares only for the same pods":    {network, []service{{key: "k", spec: local + "{a: b}"}, {key: "k", spec: local + "{a: c}"}, {key: "k", spec: local + "{a: b}"}}, "[.1] [.3] [.1]"},
		"foreign addresses are not given out":    {network, []service{{spec: "externalIPs: [192.0.2.3]"}, {has: ".1", spec: "loadBalancerClass: other"}}, "[.4]"},
		"only a required family is missed":       {network, []service{{spec: dual + "PreferDualStack"}, {spec: dual + "RequireDualStack"}}, "[.1] [.3]NoFreeAddress"},
		"a pool can belong to a namespace":       {network + ", serviceSelector: {matchLabels: {io.kubernetes.service.namespace: z}}", []service{{wants: ".1"}, {namespace: "z"}}, "[]NoPool [.1]"},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := clusterOf(t, c.pool, c.services)
			for round := range 3 {
				var got []string
				all := Assign(cluster)
				for i, s := range cluster.Services {
					if a, ok := all[s.Key()]; ok {
						write(&cluster.Services[i], a)
						got = append(got, fmt.Sprint(a.Addrs, a.Reason))
					}
				}
				if round > 0 {
					require.Equal(t, expand(c.want), strings.Join(got, " "))
				}
			}
		})
	}
}

func TestNoFailedWriteLeadsToADuplicate(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := clusterOf(t, network, make([]service, 6))
		for range 20 {
			rapid.SampledFrom(c.Services).Draw(t, "edited").Annotations["lbipam.cilium.io/ips"] = expand(rapid.SampledFrom([]string{"", ".1", ".2", ".3", ".3,.4"}).Draw(t, "request"))
			all, taken := Assign(c), map[netip.Addr]bool{netip.MustParseAddr("192.0.2.2"): true}
			for i := range c.Services {
				s := &c.Services[i]
				if rapid.Bool().Draw(t, "written") {
					write(s, all[s.Key()])
				}
				for _, a := range s.Assigned() {
					require.False(t, taken[a], a)
					taken[a] = true
				}
			}
		}
	})
}

func FuzzNoRequestLeavesThePool(f *testing.F) {
	f.Add("192.0.2.1, ::ffff:192.0.2.3,192.0.2.7")
	c := clusterOf(f, network, make([]service, 1))
	f.Fuzz(func(t *testing.T, request string) {
		c.Services[0].Annotations["lbipam.cilium.io/ips"] = request
		for _, a := range Assign(c)["x/s0"].Addrs {
			require.Regexp(t, `^192\.0\.2\.[13-6]$`, a.String())
		}
	})
}
