package migration

// checkDormant finds what Cilium is set to ignore. It would take effect with the move, and may cut traffic.
func (c *checker) checkDormant(o object) {
	const text = "Cilium is set to ignore %s, but Weir would obey it; remove it unless you want that"
	if c.Source == "" {
		return
	}

	switch o.Kind {
	case "ClusterNetworkPolicy":
		if o.IsPolicy() && !c.isOn("enable-k8s-cluster-network-policy", "k8sClusterNetworkPolicy.enabled") {
			c.add(Step, o.String(), text, "the policy")
		}
	case "Service":
		hasRanges := len(listAt(o.fields, "spec", "loadBalancerSourceRanges")) > 0
		if hasRanges && c.setting("enable-svc-source-range-check", "svcSourceRangeCheck") == "false" {
			c.add(Step, o.String(), text, "loadBalancerSourceRanges")
		}

		isLocal := textAt(o.fields, "spec", "internalTrafficPolicy") == "Local"
		if isLocal && c.setting("enable-internal-traffic-policy", "enableInternalTrafficPolicy") == "false" {
			c.add(Step, o.String(), text, "internalTrafficPolicy")
		}
	}
}
