package migration

import (
	"cmp"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/weirnet/weir/pkg/service/lbconfig"
)

// deriveAPIServer leaves out the addresses that Cilium announces. Weir would need the API server to announce them.
func (c *checker) deriveAPIServer() {
	c.setValue("kubeProxy", false)
	c.setNumber("apiServer.port", "k8s-service-port", "k8sServicePort")

	hosts := c.apiServerHosts()
	usable := slices.DeleteFunc(slices.Clone(hosts), c.isBalanced)
	switch {
	case len(usable) > 0:
		c.setValue("apiServer.host", usable[0])
		if len(usable) > 1 {
			c.setValue("apiServer.extraHosts", usable[1:])
		}
	case len(hosts) > 0:
		c.add(Step, "k8sServiceHost", "it is the address of a load balancer, which Weir announces only once it has reached the API server; "+
			"add apiServer.host to the values, with an address that needs neither Cilium nor Weir")
	default:
		c.add(Step, "kubeProxyReplacement",
			"without kube-proxy, Weir needs one address of the API server; add apiServer.host and apiServer.port to the values")
	}
}

// apiServerHosts returns the configured hosts that have the port of the first, because Weir's chart has one port for all.
func (c *checker) apiServerHosts() (hosts []string) {
	var port string
	if host := c.setting("k8s-service-host", "k8sServiceHost"); host != "" && host != "auto" {
		hosts = append(hosts, host)
		port = c.setting("k8s-service-port", "k8sServicePort")
	}

	for text := range strings.FieldsSeq(c.setting("k8s-api-server-urls", "k8s.apiServerURLs")) {
		u, err := url.Parse(text)
		if err != nil || u.Hostname() == "" || slices.Contains(hosts, u.Hostname()) {
			continue
		}

		own := cmp.Or(u.Port(), "443")
		if port == "" {
			port = own
			number, _ := strconv.Atoi(port) // Parse allows only digits
			c.setValue("apiServer.port", number)
		}
		if own == port {
			hosts = append(hosts, u.Hostname())
		}
	}
	return hosts
}

// isBalanced reports whether a host is in a pool, or belongs to a Service whose address Weir will announce.
func (c *checker) isBalanced(host string) bool {
	a, err := netip.ParseAddr(host)
	if err == nil && slices.ContainsFunc(c.pools, func(p *lbconfig.Pool) bool { return p.Contains(a) }) {
		return true
	}
	return slices.ContainsFunc(c.balancedServices(), func(o object) bool { return slices.Contains(o.outsideHosts(), host) })
}

// checkPublishedAPIServer names the Services through which kubectl may reach the cluster.
func (c *checker) checkPublishedAPIServer() {
	host := c.setting("k8s-service-host", "k8sServiceHost")
	for _, o := range c.balancedServices() {
		if o.leadsToAPIServer() || slices.Contains(o.outsideHosts(), host) {
			c.add(Step, o.String(), "it publishes the API server, and its address is dead from Cilium's stop until Weir announces it; "+
				"first point kubectl, the kubelets and your deployment tool at a control-plane node, as in https://weirnet.github.io/weir/migrate/#the-api-server-behind-a-load-balancer")
		}
	}
}

// balancedServices returns the Services whose outside addresses pass from Cilium to Weir.
func (c *checker) balancedServices() (out []object) {
	if c.Values["loadBalancer"] == nil {
		return nil
	}

	for _, o := range c.objects {
		isOutside := textAt(o.fields, "spec", "type") == "LoadBalancer" || len(listAt(o.fields, "spec", "externalIPs")) > 0
		class := textAt(o.fields, "spec", "loadBalancerClass")
		if o.Kind == "Service" && isOutside && (class == "" || strings.HasPrefix(class, "io.cilium/")) {
			out = append(out, o)
		}
	}
	return out
}

// outsideHosts returns the addresses that a Service has or requests, and its names in external-dns.
func (o object) outsideHosts() []string {
	texts := []string{textAt(o.fields, "spec", "loadBalancerIP"), textAt(o.fields, "spec", "externalIPs")}
	for _, key := range []string{"lbipam.cilium.io/ips", "io.cilium/lb-ipam-ips", "external-dns.alpha.kubernetes.io/hostname"} {
		texts = append(texts, textAt(o.fields, "metadata", "annotations", key))
	}
	for _, ingress := range listAt(o.fields, "status", "loadBalancer", "ingress") {
		texts = append(texts, textAt(ingress, "ip"))
	}
	return strings.Fields(strings.ReplaceAll(strings.Join(texts, " "), ",", " "))
}

// leadsToAPIServer reports whether a Service selects the API server's static pods. Where it is no pod, as
// with k3s, the Service has no selector, and only the usual port tells.
func (o object) leadsToAPIServer() bool {
	selector, _ := field(o.fields, "spec", "selector").(map[string]any)
	for _, value := range selector {
		if value == "kube-apiserver" {
			return true
		}
	}

	return len(selector) == 0 && slices.ContainsFunc(listAt(o.fields, "spec", "ports"), func(port any) bool {
		return cmp.Or(textAt(port, "targetPort"), textAt(port, "port")) == "6443"
	})
}
