package routerpod

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/workload"
)

func TestAWrongEntryIsRefusedWithTheNextStep(t *testing.T) {
	for setting, want := range map[string]string{
		"gateway=10.8.0.0/24":                 "write NAMESPACE/POD=PREFIX",
		"vpn/a=10.8.0.0/24,10.9.0.0/24":       "for each prefix",
		"vpn/deploy/a=10.8.0.0/24":            "KIND is deployment",
		"vpn/a=10.8.0.1":                      "give one such as",
		"vpn/a=10.8.0.1/24":                   "write 10.8.0.0/24",
		"vpn/a=0.0.0.0/0":                     "give only the networks behind",
		"vpn/a=::ffff:10.8.0.0/120":           "reserved block",
		"vpn/a=169.254.20.10/32":              "reserved block",
		"vpn/a=10.8.0.0/16,vpn/b=10.8.1.0/24": "give each address to one router",
		strings.Repeat(",", MaxGrants):        "join neighbouring prefixes",
	} {
		_, err := Parse(strings.Split(setting, ","))
		require.ErrorContains(t, err, want, setting)
	}
}

func FuzzParse(f *testing.F) {
	f.Add("vpn/a=10.8.0.0/24,vpn/Deployment/b=fd00:8::/64")
	f.Fuzz(func(t *testing.T, setting string) {
		grants, _ := Parse(strings.Split(setting, ","))
		for _, g := range grants {
			again, err := Parse([]string{g.String()})
			require.NoError(t, err)
			require.Equal(t, []Grant{g}, again)
		}
	})
}

var subnet = netip.MustParsePrefix("10.8.0.0/24")

func TestTheFirstReadyPodOfAGrantRoutes(t *testing.T) {
	pod := func(name, node string, c workload.Condition) *workload.Pod {
		return &workload.Pod{Namespace: "vpn", Name: name, Workload: "Deployment/gw", Node: node, Condition: c, IPs: []netip.Addr{netip.MustParseAddr("10.1.0.2")}}
	}
	local, stranger, ended := pod("b", "n1", workload.Ready), pod("a", "n2", workload.Ready), pod("a", "n2", workload.Ready)
	stranger.Namespace, ended.Phase = "other", "Failed"
	for _, c := range []struct {
		what, name string
		pods       []*workload.Pod
		link       int
		node       string
	}{
		{"by name", "deployment/gw", []*workload.Pod{local, pod("a", "n2", workload.Ready)}, 0, "n2"},
		{"ready before terminating", "deployment/gw", []*workload.Pod{pod("a", "n2", workload.Terminating), local}, 7, ""},
		{"one that is not ready, if there is no other", "a", []*workload.Pod{pod("a", "n2", workload.NotReady), local}, 0, "n2"},
		{"none that has ended, has no link or is of another namespace", "deployment/gw", []*workload.Pod{stranger, ended, pod("a", "n1", workload.Ready), local}, 7, ""},
		{"none of another controller", "statefulset/gw", []*workload.Pod{local}, 0, ""},
		{"a container without an object", "b", nil, 7, ""},
	} {
		g := Grant{"vpn", c.name, subnet}
		got := Cluster{Node: "n1", Links: map[string]int{"vpn/b": 7}, Pods: c.pods}.Place([]Grant{g})
		require.Equal(t, []Placement{{Grant: g, Link: c.link, Node: c.node}}, got, c.what)
	}
}

func TestAPrefixWithAnAddressOfTheClusterIsRefused(t *testing.T) {
	inside, around := []netip.Addr{netip.MustParseAddr("10.8.0.9")}, []netip.Prefix{netip.MustParsePrefix("10.8.0.0/16")}
	for want, c := range map[string]Cluster{
		"range 10.8.0.0/16":      {Ranges: around},
		"pod prefix 10.8.0.0/16": {Nodes: []*workload.Node{{PodCIDRs: around}}},
		"10.8.0.9 of node":       {Nodes: []*workload.Node{{Addresses: inside}}},
		"10.8.0.9 of pod":        {Pods: []*workload.Pod{{IPs: inside}}},
		"10.8.0.9 of Service":    {Services: []*workload.Service{{Balancing: workload.Balancing{ClusterIPs: inside}}}},
	} {
		c.Links = map[string]int{"vpn/a": 7}
		got := c.Place([]Grant{{"vpn", "a", subnet}})[0]
		require.Contains(t, got.Conflict, want)
		require.Zero(t, got.Link)
	}
}
