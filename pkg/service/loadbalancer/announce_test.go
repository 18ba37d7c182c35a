package loadbalancer

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/workload"
)

func TestANodeAnnouncesOnlyWhatItCanServe(t *testing.T) {
	const v4, v6, noBackend = "198.51.100.1", "2001:db8::1", "no ready backend"
	for name, tt := range map[string]struct {
		address, withheld string
		local, veto       bool
		change            func(*Cluster)
	}{
		"Cluster without backends": {address: v4, change: func(c *Cluster) { c.Pods = nil }},
		"Local with a backend":     {address: v6, local: true},
		"Local with a terminating backend": {address: v4, local: true, withheld: noBackend, veto: true,
			change: func(c *Cluster) { c.Pods[0].Condition = workload.Terminating }},
		"Local with only terminating backends": {address: v4, local: true, change: func(c *Cluster) {
			for i := range c.Pods {
				c.Pods[i].Condition = workload.Terminating
			}
		}},
		"Local with a backend of the other family": {address: v6, local: true, withheld: noBackend, veto: true,
			change: func(c *Cluster) { c.Node = "n2" }},
		"Local without a backend on any node": {address: v4, local: true, withheld: noBackend,
			change: func(c *Cluster) { c.Pods = nil }},
		"a family without a cluster IP": {address: v6, withheld: "no cluster IP",
			change: func(c *Cluster) { c.Services[0].ClusterIPs = ips("10.96.0.1") }},
		"the Service of another proxy": {address: v4, withheld: "another proxy",
			change: func(c *Cluster) { c.Services[0].Labels = map[string]string{proxyName: "other"} }},
		"a refused Service":     {address: v4, withheld: "not served", change: func(c *Cluster) { c.Services[0].Invalid = "wrong" }},
		"the address of a pod":  {address: "10.0.2.1", withheld: "not served"},
		"the address of a node": {address: "192.0.2.1", withheld: "address of a node"},
	} {
		for mode, full := range map[string]bool{"without kube-proxy": true, "beside kube-proxy": false} {
			t.Run(name+" "+mode, func(t *testing.T) {
				c, s := cluster()
				c.Full, c.Announce = full, true
				s.FromAPIServer, s.ClusterIPs = true, ips("10.96.0.1 fd00:96::1")
				s.Exposure = &workload.Exposure{NodePorts: []uint16{0}, LoadBalancers: ips(tt.address), ExternalIPs: ips("198.51.100.2"), LocalOnly: tt.local}
				if tt.change != nil {
					tt.change(&c)
				}
				got := Plan(c)[0].Announcements
				require.Len(t, got, 1)
				require.Equal(t, tt.withheld == "", got[0].Withheld == "", got[0].Withheld)
				require.Contains(t, got[0].Withheld, tt.withheld)
				require.Equal(t, tt.veto, got[0].Veto)
			})
		}
	}
}
