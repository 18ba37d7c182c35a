package folder

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/api"
)

// plugin is a network plugin, as an input may show it.
type plugin struct {
	name string
	// signs are the names of its charts, and of its agents in the labels of their pods.
	signs []string
	// routesOnly means that Calico often runs beside it and enforces the policies.
	routesOnly bool
}

const (
	calicoPlugin = "Calico"
	weirPlugin   = "Weir"
)

var plugins = []plugin{
	{name: calicoPlugin, signs: []string{"calico", "calico-node", "canal", "tigera-operator", "rke2-calico", "rke2-canal"}},
	{name: weirPlugin, signs: []string{"weir"}},
	{name: "Cilium", signs: []string{"cilium", "cilium-agent", "rke2-cilium"}},
	{name: "Antrea", signs: []string{"antrea"}},
	{name: "OVN", signs: []string{"ovnkube-node", "kube-ovn", "kube-ovn-cni"}},
	{name: "kube-router", signs: []string{"kube-router"}},
	{name: "Weave Net", signs: []string{"weave-net"}},
	{name: "flannel", signs: []string{"flannel"}, routesOnly: true},
	{name: "kindnet", signs: []string{"kindnet"}, routesOnly: true},
	{name: "the AWS VPC CNI", signs: []string{"aws-node", "aws-vpc-cni"}, routesOnly: true},
}

// sighting is an object that installs a plugin.
type sighting struct {
	plugin
	object string
}

func appendSighting(all []sighting, object string, signs ...string) []sighting {
	for _, p := range plugins {
		if slices.ContainsFunc(signs, func(sign string) bool { return slices.Contains(p.signs, sign) }) {
			return append(all, sighting{p, object})
		}
	}
	return all
}

// pluginSightings returns the objects that install a plugin.
func (s *Snapshot) pluginSightings(charts []func() []string) (seen []sighting) {
	for _, list := range charts {
		for _, chart := range list() {
			seen = appendSighting(seen, "the chart "+chart, chart)
		}
	}
	for _, skipped := range s.Skipped {
		if strings.HasPrefix(skipped.APIVersion, "operator.tigera.io/") {
			seen = appendSighting(seen, "the "+skipped.Kind, "calico")
		}
	}
	for _, key := range s.PodOrder {
		if pod := s.Pods[key]; pod.HostNetwork {
			l := pod.Labels.Map()
			seen = appendSighting(seen, "the pod "+key, l["app.kubernetes.io/name"], l["k8s-app"], cmp.Or(l["app"], l["name"]))
		}
	}

	return seen
}

// runsWeir reports whether the input installs Weir, and no other plugin that enforces policies.
func (s *Snapshot) runsWeir(charts []func() []string) bool {
	engines := slices.DeleteFunc(s.pluginSightings(charts), func(one sighting) bool { return one.routesOnly })
	return len(engines) > 0 && !slices.ContainsFunc(engines, func(one sighting) bool { return one.name != weirPlugin })
}

// otherEngine names an object which shows that the cluster runs something else than Calico; "" if there is none.
// A plugin that only routes, or a policy of Cilium, shows that only if the input does not install Calico too.
// A chained Weir leaves the network to another plugin, which may be Calico.
func (s *Snapshot) otherEngine(charts []func() []string, settings agentSettings) string {
	seen := s.pluginSightings(charts)
	if settings.Chained == "true" {
		seen = slices.DeleteFunc(seen, func(one sighting) bool { return one.name == weirPlugin })
	}
	hasCalico := slices.ContainsFunc(seen, func(one sighting) bool { return one.name == calicoPlugin })
	for _, one := range seen {
		if one.name != calicoPlugin && (!one.routesOnly || !hasCalico) {
			return fmt.Sprintf("%s (%s)", one.name, one.object)
		}
	}

	for _, o := range s.Objects {
		if !hasCalico && (o.Kind == api.KindNamespaced || o.Kind == api.KindClusterwide) {
			return fmt.Sprintf("Weir or Cilium (%s)", o.Resource)
		}
	}
	return ""
}
