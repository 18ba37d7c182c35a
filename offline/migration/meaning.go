package migration

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/weirnet/weir/offline/lint"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

// validPolicy is one that Weir accepts.
type validPolicy struct {
	name string // in findings
	k8s.Object
}

// checkMeanings gives a step to the valid policies that allow other traffic after the move. The rest works.
func (c *checker) checkMeanings() {
	if len(c.policies) == 0 {
		return
	}

	var objects []k8s.Object
	names := map[types.Resource]string{}
	for _, p := range c.policies {
		objects = append(objects, p.Object)
		names[p.Resource] = p.name
	}

	world, cluster := c.lintWorld()
	var mayAskOutside []string
	for _, f := range lint.Run(objects, world, k8s.Options{ClusterName: cluster}) {
		switch {
		case f.Code == lint.BlockOfPods:
			c.add(Step, names[f.Resource], "an ipBlock contains addresses of pods, which it matches in Weir but not in Cilium; "+
				"list the pod prefixes under except, or confirm it with the annotation %s: %s", lint.IgnoreAnnotation, f.Code.ID)
		case f.Code == lint.UnnamedResolver && f.Unsure:
			mayAskOutside = append(mayAskOutside, names[f.Resource])
		case f.Code == lint.UnnamedResolver:
			c.add(Step, names[f.Resource], "its DNS names are looked up under a rule for any outside resolver, whose answers open nothing in Weir; "+
				"name the resolver, as in https://weirnet.github.io/weir/l7/#which-servers-count")
		}
	}

	hasStep := map[string]bool{}
	for _, f := range c.Findings {
		for _, subject := range f.Subjects {
			hasStep[subject] = hasStep[subject] || f.Class == Step
		}
	}

	var withBlocks []string
	for _, p := range c.policies {
		if hasStep[p.name] {
			continue
		}
		c.add(Works, p.name, "")
		if hasBlock(p.Object) {
			withBlocks = append(withBlocks, p.name)
		}
	}

	knowsAddresses := len(world.PodRanges) > 0 || slices.ContainsFunc(world.Pods, func(p simulate.Pod) bool { return len(p.Addrs) > 0 })
	if len(withBlocks) > 0 && !knowsAddresses {
		c.Unseen = append(c.Unseen, "whether the ipBlocks of "+target.Some(withBlocks)+" contain addresses of pods; give --pod-cidr, or --live")
	}
	if len(mayAskOutside) > 0 {
		c.Unseen = append(c.Unseen, "whether the pods of "+target.Some(slices.Compact(mayAskOutside))+" ask an outside resolver, which their DNS rule must name")
	}
}

// lintWorld returns the pods and their ranges, and the name of their cluster.
func (c *checker) lintWorld() (world lint.World, cluster string) {
	var sketch simulate.Sketch
	if c.Sketch != nil {
		var err error
		if sketch, err = c.Sketch(c.IngressPods); err != nil {
			c.Unseen = append(c.Unseen, "the pods and nodes, because weir policy validate finds problems in the input")
		}
	}

	sketch.Filter = sketch.IdentityFilter()
	for _, p := range sketch.Pods {
		world.Pods = append(world.Pods, sketch.Pod(p))
	}

	// The natively routed prefix may be wider than that of the pods, so it counts only if nothing else is known.
	world.PodRanges = slices.Concat(sketch.PodRanges, c.poolRanges())
	if len(world.PodRanges) == 0 {
		world.PodRanges = rangesIn(c.setting("ipv4-native-routing-cidr", "ipv4NativeRoutingCIDR"), c.setting("ipv6-native-routing-cidr", "ipv6NativeRoutingCIDR"))
	}
	return world, sketch.Cluster
}

// poolRanges returns the prefixes of Cilium's mode cluster-pool, with the defaults of its chart.
func (c *checker) poolRanges() (ranges []simulate.PodRange) {
	chain := c.setting("cni-chaining-mode", "cni.chainingMode")
	isChained := !isOff(chain) && chain != "portmap"
	if c.Source == "" || isChained || cmp.Or(c.setting("ipam", "ipam.mode"), "cluster-pool") != "cluster-pool" {
		return nil
	}

	if c.setting("enable-ipv4", "ipv4.enabled") != "false" {
		ranges = rangesIn(cmp.Or(c.setting("cluster-pool-ipv4-cidr", "ipam.operator.clusterPoolIPv4PodCIDRList"), "10.0.0.0/8"))
	}
	if c.isOn("enable-ipv6", "ipv6.enabled") {
		ranges = append(ranges, rangesIn(cmp.Or(c.setting("cluster-pool-ipv6-cidr", "ipam.operator.clusterPoolIPv6PodCIDRList"), "fd00::/104"))...)
	}
	return ranges
}

// rangesIn returns the prefixes in the values of settings.
func rangesIn(values ...string) (ranges []simulate.PodRange) {
	for word := range strings.FieldsSeq(strings.ReplaceAll(strings.Join(values, " "), ",", " ")) {
		if prefix, err := netip.ParsePrefix(word); err == nil {
			ranges = append(ranges, simulate.PodRange{Prefix: prefix})
		}
	}
	return ranges
}

func hasBlock(o k8s.Object) bool {
	policy, ok := o.Value.(*networkingv1.NetworkPolicy)
	if !ok {
		return false
	}

	var peers []networkingv1.NetworkPolicyPeer
	for _, rule := range policy.Spec.Ingress {
		peers = append(peers, rule.From...)
	}
	for _, rule := range policy.Spec.Egress {
		peers = append(peers, rule.To...)
	}
	return slices.ContainsFunc(peers, func(p networkingv1.NetworkPolicyPeer) bool { return p.IPBlock != nil })
}

// checkIdleDefaultDeny finds an enableDefaultDeny for a direction without rules, which Cilium ignores.
func (c *checker) checkIdleDefaultDeny(o object) {
	for _, spec := range append([]any{o.fields["spec"]}, listAt(o.fields, "specs")...) {
		for _, direction := range []string{"ingress", "egress"} {
			hasRules := len(listAt(spec, direction))+len(listAt(spec, direction+"Deny")) > 0
			if textAt(spec, "enableDefaultDeny", direction) == "true" && !hasRules {
				c.add(Step, o.String(), "Cilium ignores enableDefaultDeny.%s without rules for %[1]s, but Weir then denies all of it; remove that entry", direction)
			}
		}
	}
}
