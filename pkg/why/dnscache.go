package why

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/standin"
	"github.com/weirnet/weir/pkg/service/standin/follower"
)

// followDNSCache revises the answers about local pods and the cluster's DNS Service, if this node has a cache.
func (x Explainer) followDNSCache(r target.Result) error {
	if !strings.HasPrefix(r.To, target.ServicePrefix+standin.DNSNamespace+"/") {
		return nil
	}
	devices, err := follower.ReadDevices()
	if err != nil {
		return err
	}

	byKey, _ := x.Sources.Services()
	services := slices.Collect(maps.Values(byKey))
	cache := follower.CacheAddresses(devices, services)
	dns := standin.Node{DNSCache: cache}.ClusterDNS(services)
	if dns == nil || !strings.HasPrefix(r.To+":", target.ServicePrefix+dns.Key()+":") {
		return nil
	}

	for i, a := range r.Answers {
		e := a.Explanation
		if a.From.Endpoint != 0 && e.Egress != nil && standin.IsNameServerPort(dns, a.To.Ports, e.Proto, e.Port) {
			r.Answers[i] = x.throughCache(a, cache, dns.ClusterIPs)
		}
	}
	return nil
}

// throughCache replaces the client's verdict if the cache has the cluster IP. Whether the pod asks
// another address of the cache depends on its resolv.conf.
func (x Explainer) throughCache(a target.Answer, cache, clusterIPs []netip.Addr) target.Answer {
	e := &a.Explanation
	q := explain.Question{Proto: e.Proto, Port: standin.DNSPort, Request: e.Request}

	doubt := a.Doubt
	for _, addr := range cache {
		if addr.Is4() != a.From.Addr.Is4() {
			continue
		}

		egress := x.answer(a.From, x.address(addr), q).Explanation.Egress
		if slices.Contains(clusterIPs, addr) {
			a.Way = fmt.Sprintf("egress policy sees the node's DNS cache at %s in place of the backend", addr)
			e.Egress, e.Verdict = egress, egress.Verdict
			if denies(e.Ingress) {
				e.Verdict = policytypes.Deny
			}
			return a
		}
		if denies(egress) {
			doubt = fmt.Sprintf("the pod may ask the node's DNS cache at %s instead, which is denied by %s", addr, egress.Decider())
		}
	}
	a.Doubt = doubt
	return a
}
