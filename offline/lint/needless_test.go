package lint

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// from is a NetworkPolicy with these peers, to the same at egress, on the port of DNS.
func from(peers string) string {
	return np + "  podSelector: {}\n  policyTypes: [Ingress]\n  ingress: [{from: [" + peers + "]}]\n"
}

func to(peers string) string {
	return np + "  podSelector: {}\n  policyTypes: [Egress]\n  egress: [{to: [" + peers + "], ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]}]\n"
}

func check(t *testing.T, w World, spec string) []Finding {
	t.Helper()
	return slices.DeleteFunc(Run(objects(t, spec), w, k8s.Options{ClusterName: "default"}), func(f Finding) bool { return f.Code == OpenToWorld || f.Code == OpenToOutside })
}

func TestN61APeerOfTheHostNetworkIsToldAsSuch(t *testing.T) {
	w := shop()
	w.HostPods = []simulate.Pod{pod("ops", "agent", "", nil), pod("shop", "db", "", nil)}
	const ops = "namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ops}}, "
	for _, tt := range []struct{ name, spec, want, fix string }{
		{"ingress", from("{" + ops + "podSelector: {matchLabels: {app: agent}}}"), "WL209", "ipBlock"},
		{"egress", to("{" + ops + "podSelector: {matchLabels: {app: agent}}}"), "WL209", "ipBlock"},
		{"beside pods it is right", from("{podSelector: {matchLabels: {app: db}}}"), "", ""},
		{"cilium.io", cnp + "  endpointSelector: {}\n  egress: [{toEndpoints: [{matchLabels: {app: agent, k8s:io.kubernetes.pod.namespace: ops}}]}]\n",
			"WL209", "toEntities [host, remote-node]"},
		{"a tier", tier + "  egress: [{action: Accept, to: [{pods: {namespaceSelector: {}, podSelector: {matchLabels: {app: agent}}}}]}]\n", "WL209", "select their nodes with nodes"},
		{"a misspelt one is nobody, and the hint knows the pods of the host network", from("{" + ops + "podSelector: {matchLabels: {app: agnt}}}"), "WL203", "agent"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			found := check(t, w, tt.spec)
			require.Equal(t, tt.want, codes(found))
			for _, f := range found {
				require.Contains(t, f.Fix, tt.fix)
				if f.Code == HostNetworkPeer {
					require.Contains(t, f.Reason, "ops/agent")
					require.Contains(t, f.Reason, "host or remote-node")
				}
			}
		})
	}
	require.Equal(t, "WL209", codes(check(t, World{HostPods: w.HostPods}, from("{"+"podSelector: {matchLabels: {app: db}}}"))), "without other pods")
}

func TestN61APeerThatAnotherStandsForIsFound(t *testing.T) {
	cidrs := func(list string) string {
		return cnp + "  endpointSelector: {}\n  egress: [{toCIDRSet: [" + list + "]}]\n"
	}
	ends := func(list string) string {
		return cnp + "  endpointSelector: {}\n  ingress: [{fromEndpoints: [" + list + "]}]\n"
	}
	names := func(list string) string {
		return cnp + "  endpointSelector: {}\n  ingress: [{fromEntities: [" + list + "]}]\n"
	}
	for _, tt := range []struct{ name, spec, field string }{
		{"one pod of a namespace", from("{podSelector: {}}, {podSelector: {matchLabels: {app: web}}}"), "spec.ingress[0].from[1]"},
		{"the narrower one first", from("{podSelector: {matchLabels: {app: web}}}, {podSelector: {}}"), "spec.ingress[0].from[0]"},
		{"the same twice", from("{podSelector: {matchLabels: {app: web}}}, {podSelector: {matchLabels: {app: web}}}"), "spec.ingress[0].from[1]"},
		{"its own namespace by its name", from("{podSelector: {}}, {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: shop}}}"), "spec.ingress[0].from[1]"},
		{"more values", from("{podSelector: {matchExpressions: [{key: app, operator: In, values: [web, db]}]}}, {podSelector: {matchLabels: {app: db}}}"), "spec.ingress[0].from[1]"},
		{"all but one", from("{podSelector: {matchExpressions: [{key: app, operator: NotIn, values: [web]}]}}, {podSelector: {matchLabels: {app: db}}}"), "spec.ingress[0].from[1]"},
		{"any value", from("{podSelector: {matchExpressions: [{key: app, operator: Exists}]}}, {podSelector: {matchLabels: {app: db}}}"), "spec.ingress[0].from[1]"},
		{"two that cross", from("{podSelector: {matchLabels: {app: web}}}, {podSelector: {matchLabels: {tier: front}}}"), ""},
		{"two that are apart", from("{podSelector: {matchLabels: {app: web}}}, {podSelector: {matchLabels: {app: db}}}"), ""},
		{"all but others", from("{podSelector: {matchExpressions: [{key: app, operator: NotIn, values: [db]}]}}, {podSelector: {matchLabels: {app: db}}}"), ""},
		{"a block in a block", from("{ipBlock: {cidr: 10.0.0.0/8}}, {ipBlock: {cidr: 10.1.0.0/16}}"), "spec.ingress[0].from[1]"},
		{"a block in a block's except", from("{ipBlock: {cidr: 10.0.0.0/8, except: [10.1.2.0/24]}}, {ipBlock: {cidr: 10.1.0.0/16}}"), ""},
		{"a block that leaves out the same", from("{ipBlock: {cidr: 10.0.0.0/8, except: [10.1.2.0/24]}}, {ipBlock: {cidr: 10.1.0.0/16, except: [10.1.2.0/24]}}"), "spec.ingress[0].from[1]"},
		{"a block in a block of cilium.io", cidrs("{cidr: 203.0.113.0/25}, {cidr: 203.0.113.0/24}"), "spec.egress[0].toCIDRSet[0]"},
		{"a selector and a block", from("{podSelector: {}}, {ipBlock: {cidr: 10.0.0.0/8}}"), ""},
		{"everybody in the namespace", ends("{matchLabels: {app: web}}, {}"), "spec.ingress[0].fromEndpoints[0]"},
		{"an entity of all", names("host, all"), "spec.ingress[0].fromEntities[0]"},
		{"an entity of the cluster", names("cluster, remote-node"), "spec.ingress[0].fromEntities[1]"},
		{"two entities", names("cluster, world"), ""},
		{"a tier, with networks before it", tier + "  egress: [{action: Accept, to: [{networks: [10.0.0.0/8, 192.0.2.0/24]}, {namespaces: {}}, {namespaces: {matchLabels: {team: ops}}}]}]\n", "spec.egress[0].to[2]"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			found := slices.DeleteFunc(check(t, shop(), tt.spec), func(f Finding) bool { return f.Code == ExceptIsNoDeny })
			if tt.field == "" {
				require.Empty(t, found)
				return
			}
			require.Equal(t, "WL303", codes(found))
			require.Equal(t, tt.field, found[0].Field)
		})
	}
}

func TestTheOverlapsOfAPublishedListAreOneFinding(t *testing.T) {
	peers := []string{"{podSelector: {}}", "{podSelector: {matchLabels: {app: web}}}", "{ipBlock: {cidr: 198.18.0.0/16}}"}
	for i := range 200 {
		peers = append(peers, fmt.Sprintf("{ipBlock: {cidr: 198.18.%d.0/24}}", i))
	}

	found := check(t, shop(), from(strings.Join(peers, ", ")))
	require.Len(t, found, 2)
	require.ElementsMatch(t, []string{"spec.ingress[0].from[1]", "spec.ingress[0].from[3]"}, []string{found[0].Field, found[1].Field})
	require.Contains(t, found[0].Reason+found[1].Reason, "more than 10 CIDRs")

	require.Len(t, check(t, shop(), from(strings.Join(peers[2:13], ", "))), 10, "a few are named one by one")
}

func TestN61BitsBehindTheLengthOfABlockAreTold(t *testing.T) {
	for _, tt := range []struct{ name, spec, field, fix string }{
		{"an ipBlock", from("{ipBlock: {cidr: 203.0.113.9/24}}"), "spec.ingress[0].from[0].ipBlock.cidr", "write 203.0.113.0/24, or 203.0.113.9/32 if you mean the single address"},
		{"an except", to("{ipBlock: {cidr: 2001:db8::/32, except: ['2001:db8:1::1/48']}}"), "spec.egress[0].to[0].ipBlock.except[0]", "write 2001:db8:1::/48, or 2001:db8:1::1/128 if you mean the single address"},
		{"fromCIDR", cnp + "  endpointSelector: {}\n  ingress: [{fromCIDR: [203.0.113.9/24]}]\n", "spec.ingress[0].fromCIDR[0]", "write 203.0.113.0/24"},
		{"toCIDRSet of a deny", cnp + "  endpointSelector: {}\n  egress: [{}]\n  egressDeny: [{toCIDRSet: [{cidr: 203.0.113.9/24}]}]\n", "spec.egressDeny[0].toCIDRSet[0].cidr", "write 203.0.113.0/24"},
		{"an address", cnp + "  endpointSelector: {}\n  ingress: [{fromCIDR: [203.0.113.9]}]\n", "", ""},
		{"a block", from("{ipBlock: {cidr: 203.0.113.0/24}}"), "", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			found := check(t, shop(), tt.spec)
			if tt.field == "" {
				require.Empty(t, found)
				return
			}
			require.Equal(t, "WL114", codes(found))
			require.Equal(t, tt.field, found[0].Field)
			require.Contains(t, found[0].Fix, tt.fix)
			require.Equal(t, strings.Contains(tt.field, "ipBlock"), strings.Contains(found[0].Reason, "1.36 and later refuse it"))
		})
	}
}

func TestN61TheUsualRuleForDNSIsNoFinding(t *testing.T) {
	const dns = "podSelector: {matchLabels: {k8s-app: kube-dns}}"
	specs := map[string]string{
		"by the name of the namespace": to("{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}, " + dns + "}"),
		"as an expression":             to("{namespaceSelector: {matchExpressions: [{key: kubernetes.io/metadata.name, operator: In, values: [kube-system]}]}, " + dns + "}"),
		"of any namespace":             to("{namespaceSelector: {}, " + dns + "}"),
		"any pod of kube-system":       to("{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}}"),
		"with another label":           to("{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}, podSelector: {matchLabels: {app: coredns}}}"),
		"of several names":             to("{namespaceSelector: {}, podSelector: {matchExpressions: [{key: k8s-app, operator: In, values: [kube-dns, coredns]}]}}"),
		"by the names of its ports": np + "  podSelector: {}\n  policyTypes: [Egress]\n  egress: [{to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}, " +
			dns + "}], ports: [{port: dns, protocol: UDP}, {port: dns-tcp, protocol: TCP}]}]\n",
		"in cilium.io": cnp + "  endpointSelector: {}\n  egress: [{toEndpoints: [{matchLabels: {k8s:io.kubernetes.pod.namespace: kube-system, k8s:k8s-app: kube-dns}}], " +
			"toPorts: [{ports: [{port: '53', protocol: ANY}]}]}]\n",
		"in cilium.io by the namespace's label": cnp + "  endpointSelector: {}\n  egress: [{toEndpoints: [{matchLabels: {k8s:io.cilium.k8s.namespace.labels.kubernetes.io/metadata.name: kube-system, " +
			"k8s-app: kube-dns}}], toPorts: [{ports: [{port: '53', protocol: UDP}, {port: '53', protocol: TCP}]}]}]\n",
		"in a tier": tier + "  egress: [{action: Accept, to: [{pods: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}, " + dns +
			"}}], protocols: [{udp: {destinationPort: {number: 53}}}, {tcp: {destinationPort: {number: 53}}}]}]\n",
	}
	for name, spec := range specs {
		t.Run(name, func(t *testing.T) {
			require.Empty(t, check(t, shop(), spec), "nothing of kube-system is written down")
			require.Empty(t, check(t, World{}, spec), "nothing is written down")
			w := shop()
			w.Namespaces = append(w.Namespaces, Namespace{Name: "kube-system"})
			require.Empty(t, check(t, w, spec), "the namespace alone is written down")
		})
	}
	w := shop()
	w.Pods = append(w.Pods, pod("kube-system", "proxy", "", map[string]string{"k8s-app": "kube-proxy"}))
	require.Equal(t, "WL203", codes(check(t, w, specs["of any namespace"])), "the pods of kube-system are known, and none of them is meant")
	require.Equal(t, "WL203", codes(check(t, shop(), to("{"+dns+"}"))), "the policy's own namespace has none")
	require.Equal(t, "WL201", codes(check(t, shop(), to("{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-systm}}, "+dns+"}"))))
}
