package migration

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/egress"
)

// setValue sets a value of Weir's chart by its dotted path. An empty text leaves the default.
func (c *checker) setValue(path string, value any) {
	if value == "" {
		return
	}

	keys := strings.Split(path, ".")
	at := c.Values
	for _, key := range keys[:len(keys)-1] {
		if at[key] == nil {
			at[key] = map[string]any{}
		}
		at = at[key].(map[string]any)
	}
	at[keys[len(keys)-1]] = value
}

func (c *checker) setNumber(path, configKey, helmKey string) {
	if n, err := strconv.Atoi(cmp.Or(c.setting(configKey, helmKey), "0")); err != nil {
		c.add(Unknown, helmKey, "the value is no number; correct it")
	} else if n > 0 {
		c.setValue(path, n)
	}
}

// deriveValues proposes the values of Weir's chart. It also reports what follows from several settings, or from a default
// of Cilium.
func (c *checker) deriveValues() {
	if len(c.bgpSecrets) > 0 {
		c.setValue("loadBalancer.bgpSecrets", slices.Compact(slices.Sorted(slices.Values(c.bgpSecrets))))
	}
	if c.Source == "" {
		if c.has(egress.Kind) {
			c.setValue("egressGateway.enabled", true)
		}
		return
	}

	c.deriveGeneral()
	replacesKubeProxy := c.isOn("kube-proxy-replacement", "kubeProxyReplacement")
	if chain := c.setting("cni-chaining-mode", "cni.chainingMode"); !isOff(chain) && chain != "portmap" {
		c.setValue("chained.enabled", true)
		c.setValue("chained.mode", "enforce")
		if replacesKubeProxy || c.isEncrypted() || c.Values["loadBalancer"] != nil {
			c.add(Unsupported, "cni.chainingMode",
				"in chained mode, Weir does not replace kube-proxy, encrypt, or announce addresses; see https://weirnet.github.io/weir/chained/#requirements")
		}
		if c.hasEgressGateway() {
			c.add(Unsupported, "egressGateway.enabled", "in chained mode, Weir has no egress gateway; admit the nodes at the destination")
		}
		return
	}

	if c.hasEgressGateway() {
		c.setValue("egressGateway.enabled", true)
	}
	if replacesKubeProxy {
		c.deriveAPIServer()
	}
	c.deriveAddresses()
	c.deriveRouting(replacesKubeProxy)
	if replacesKubeProxy && c.skipsFirewall() && !c.isEncrypted() { // encryption keeps Weir to the stack
		c.setValue("outsideTraffic", "bypass")
	}
}

// skipsFirewall reports whether a Cilium without kube-proxy routes by BPF. It cannot while iptables masquerades.
func (c *checker) skipsFirewall() bool {
	if c.isOn("enable-host-legacy-routing", "bpf.hostLegacyRouting") {
		return false
	}

	masquerades := c.Values["masquerade"] != false // as deriveAddresses has found
	return c.isOn("enable-bpf-masquerade", "bpf.masquerade") || !masquerades
}

func (c *checker) deriveGeneral() {
	c.setValue("agent.settings.cluster-name", c.setting("cluster-name", "cluster.name"))
	c.setValue("agent.settings.policy-enforcement", c.setting("enable-policy", "policyEnforcementMode"))
	c.setValue("cni.binDir", c.setting("", "cni.binPath"))
	c.setValue("cni.confDir", c.setting("", "cni.confPath"))
	if c.setting("cni-exclusive", "cni.exclusive") == "false" {
		c.setValue("cni.exclusive", false)
	}
	if c.isOn("enable-host-firewall", "hostFirewall.enabled") {
		c.setValue("hostPolicy", "enforce")
	}
	if c.setting("policy-deny-response", "policyDenyResponse") == "icmp" {
		c.setValue("agent.settings.deny-response", "reject")
	}
	c.deriveUDPTimeout()

	for _, v := range []struct{ path, configKey, helmKey string }{
		{"relay.enabled", "hubble-listen-address", "hubble.relay.enabled"},
		{"ui.enabled", "", "hubble.ui.enabled"},
		{"metrics.enabled", "prometheus-serve-addr", "prometheus.enabled"},
		{"metrics.flows", "hubble-metrics", "hubble.metrics.enabled"},
	} {
		if c.isOn(v.configKey, v.helmKey) {
			c.setValue(v.path, true)
		}
	}
	if c.Values["metrics"] != nil {
		c.setValue("agent.settings.metrics-compat", "cilium")
	}

	for _, v := range []struct{ kind, configKey, helmKey string }{
		{"CiliumL2AnnouncementPolicy", "enable-l2-announcements", "l2announcements.enabled"},
		{"CiliumBGPClusterConfig", "enable-bgp-control-plane", "bgpControlPlane.enabled"},
	} {
		if c.isOn(v.configKey, v.helmKey) && !c.has(v.kind) {
			c.setValue("loadBalancer.enabled", true)
			c.Unseen = append(c.Unseen, "any "+v.kind+", although "+v.helmKey+" is set")
		}
	}
}

// deriveUDPTimeout takes the longer of Cilium's two timeouts, within the limits of Weir's one.
func (c *checker) deriveUDPTimeout() {
	var longest time.Duration
	for _, key := range []string{"bpf-ct-timeout-regular-any", "bpf-ct-timeout-service-any"} {
		timeout, err := time.ParseDuration(cmp.Or(c.setting(key, key), "0"))
		if err != nil {
			c.add(Unknown, key, "the value is no duration; correct it")
		}
		longest = max(longest, timeout)
	}
	if longest > 0 {
		c.setValue("agent.settings.udp-idle-timeout", min(max(longest, time.Minute), 24*time.Hour).String())
	}
}

func (c *checker) deriveAddresses() {
	if cmp.Or(c.setting("ipam", "ipam.mode"), "cluster-pool") == "cluster-pool" {
		c.setValue("ipam", "cluster-pool")
		c.add(Step, "ipam.mode",
			"Cilium's operator gives the nodes their pod prefixes; create a WeirPool as in https://weirnet.github.io/weir/operator/#pod-cidrs-from-a-pool, and move all nodes at once")
	}

	ipv4 := c.setting("enable-ipv4", "ipv4.enabled") != "false"
	ipv6 := c.isOn("enable-ipv6", "ipv6.enabled")
	nat4 := c.setting("enable-ipv4-masquerade", "enableIPv4Masquerade") != "false"
	nat6 := c.setting("enable-ipv6-masquerade", "enableIPv6Masquerade") != "false"
	native4 := c.setting("ipv4-native-routing-cidr", "ipv4NativeRoutingCIDR")
	native6 := c.setting("ipv6-native-routing-cidr", "ipv6NativeRoutingCIDR")

	exempt := strings.Fields(native4 + " " + native6)
	masquerades := (ipv4 && nat4) || (ipv6 && nat6)
	switch {
	case !masquerades:
		c.setValue("masquerade", false)
		return
	case ipv4 && !nat4:
		exempt = append(exempt, "0.0.0.0/0")
	case ipv6 && !nat6:
		exempt = append(exempt, "::/0")
	}
	if len(exempt) > 0 {
		c.setValue("agent.settings.non-masquerade-cidrs", exempt)
	}
}

func (c *checker) hasEgressGateway() bool {
	return c.isOn("enable-egress-gateway", "egressGateway.enabled") || c.isOn("enable-ipv4-egress-gateway", "egressGateway.enabled")
}

func (c *checker) isEncrypted() bool {
	return c.isOn("enable-wireguard", "encryption.enabled") || c.isOn("enable-ipsec", "encryption.enabled")
}

func (c *checker) deriveRouting(replacesKubeProxy bool) {
	native := !c.isEncrypted() && (c.setting("routing-mode", "routingMode") == "native" || c.setting("tunnel", "tunnel") == "disabled")
	if native {
		c.setValue("routing", "native")
		c.setNumber("agent.settings.mtu", "mtu", "MTU")
		if !c.isOn("auto-direct-node-routes", "autoDirectNodeRoutes") {
			c.setValue("agent.settings.auto-direct-node-routes", false)
		}
	} else {
		c.setValue("routing", "vxlan")
		if mtu := c.setting("mtu", "MTU"); mtu != "" && mtu != "0" {
			c.add(Step, "MTU", "Weir takes the MTU from the uplink; if the path has less, give that of the pods in the setting mtu")
		}
	}

	if c.isEncrypted() {
		c.setValue("encryption", "wireguard")
		c.add(Step, "encryption.enabled",
			"Weir encrypts by WireGuard inside its tunnel; add podCIDRs to the values, and open the ports of https://weirnet.github.io/weir/encryption/#requirements")
	}

	mode := c.setting("bpf-lb-mode", "loadBalancer.mode")
	switch direct := mode == "dsr" || mode == "hybrid"; {
	case !direct && !c.usesDSR:
	case !native || !replacesKubeProxy:
		c.add(Step, "direct server return",
			"with the tunnel, encryption or kube-proxy, backends do not see the addresses of forwarded clients, and fromCIDR does only with the tunnel; "+
				"set externalTrafficPolicy to Local where it matters")
	default:
		c.Unseen = append(c.Unseen, "whether all nodes share a link, without which forwarded clients lose their address")
		if direct {
			c.setValue("agent.settings.lb-forwarding", "direct")
		}
	}
}
