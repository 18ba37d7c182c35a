package migration

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

const (
	gatewayGroup     = "gateway.networking.k8s.io"
	envoyGatewayPods = "envoy-gateway-system/app.kubernetes.io/component=proxy"
)

func (c *checker) checkGateways() {
	gateways := c.ciliumGateways()
	if len(gateways) == 0 && c.isOn("enable-gateway-api", "gatewayAPI.enabled") {
		c.add(Step, "gatewayAPI.enabled",
			"Weir serves no Gateway, and none of Cilium's was found; if a chart or a tenant creates one, see https://weirnet.github.io/weir/migrate/#another-gateway")
	}

	setting := cmp.Or(c.IngressPods, envoyGatewayPods)
	if c.usesIngress {
		c.setValue("agent.settings.ingress-pods", strings.Split(setting, ","))
	}
	if c.usesIngress && c.IngressPods == "" {
		c.add(Step, "the entity ingress",
			"it will match the pods in ingress-pods, for which the values assume Envoy Gateway; confirm or change that with --ingress-pods")
	}

	routes := slices.DeleteFunc(slices.Clone(c.objects), func(o object) bool {
		isCiliums := func(ref any) bool { return gateways[o.resolve(ref)] }
		return o.Group() != gatewayGroup || !slices.ContainsFunc(listAt(o.fields, "spec", "parentRefs"), isCiliums)
	})
	if len(routes) > 0 {
		c.judgeRoutes(routes, setting)
	}
}

// resolve returns NAMESPACE/NAME for a reference of a route.
func (o object) resolve(ref any) string {
	return cmp.Or(textAt(ref, "namespace"), o.namespace()) + "/" + textAt(ref, "name")
}

// ciliumGateways reports the Gateways that lose their controller, and returns them by NAMESPACE/NAME.
func (c *checker) ciliumGateways() map[string]bool {
	classes := map[string]bool{"cilium": true} // Cilium's chart creates that class
	for _, o := range c.objects {
		if o.Kind == "GatewayClass" {
			classes[o.Name] = strings.HasPrefix(textAt(o.fields, "spec", "controllerName"), "io.cilium/")
		}
	}

	gateways := map[string]bool{}
	for _, o := range c.objects {
		if o.Group() != gatewayGroup || o.Kind != "Gateway" || !classes[textAt(o.fields, "spec", "gatewayClassName")] {
			continue
		}

		gateways[o.namespace()+"/"+o.Name] = true
		c.add(Step, o.String(),
			"Weir serves no Gateway; install a controller such as Envoy Gateway, and create the GatewayClass again for it, as in https://weirnet.github.io/weir/migrate/#another-gateway")
		if len(listAt(o.fields, "spec", "addresses")) > 0 {
			c.add(Step, o.String(),
				"Envoy Gateway requests spec.addresses from no pool; move them to lbipam.cilium.io/ips under spec.infrastructure.annotations")
		}
	}
	return gateways
}

// withGatewayPods returns the cluster with a made-up pod for each entry of the setting.
func (c *checker) withGatewayPods(setting string) (_ *simulate.Cluster, pods []string, err error) {
	entries, malformed := k8s.ParseIngressPods(setting)
	sketch, err := c.Sketch(setting)
	if err = cmp.Or(malformed, err); err != nil {
		return nil, nil, err
	}

	for i, e := range entries {
		pod := simulate.SketchedPod{Namespace: e.Namespace, Name: fmt.Sprint("new-gateway-", i), Labels: e.Labels}
		sketch.Pods = append(sketch.Pods, pod)
		pods = append(pods, pod.Key())
	}

	world, err := sketch.World()
	if err != nil {
		return nil, nil, err
	}
	cluster, err := simulate.New(world, nil)
	return cluster, pods, err
}

func (c *checker) judgeRoutes(routes []object, setting string) {
	cluster, gateways, err := c.withGatewayPods(setting)
	if err != nil {
		c.add(Unknown, "the ways to the backends of routes", "%v", err)
		return
	}

	var unjudged []string
	for _, route := range routes {
		for _, service := range route.backendServices() {
			switch denial, judged := judgeWay(cluster, gateways, service); {
			case denial != "":
				c.add(Step, route.String(), "the new gateway cannot reach a backend, because of %s; allow that connection", denial)
			case judged:
				c.add(Works, route.String()+" to "+service, "the policies let the new gateway reach the backend")
			default:
				unjudged = append(unjudged, route.String())
			}
		}
	}

	if len(unjudged) > 0 {
		c.Unseen = append(c.Unseen, "the pods behind "+target.Some(slices.Compact(unjudged)))
	}
}

// backendServices returns the backends of a route as NAMESPACE/NAME:PORT.
func (o object) backendServices() (out []string) {
	for _, rule := range listAt(o.fields, "spec", "rules") {
		for _, ref := range listAt(rule, "backendRefs") {
			service := o.resolve(ref) + ":" + textAt(ref, "port")
			if o.Kind == "UDPRoute" {
				service += "/UDP"
			}
			out = append(out, service)
		}
	}
	return out
}

// judgeWay returns the first rule that keeps a gateway from a backend of a Service.
func judgeWay(cluster *simulate.Cluster, gateways []string, service string) (denial string, judged bool) {
	resolved, _ := cluster.Catalog().Resolve(target.ServicePrefix + service) // without backends nothing is judged
	var sources []simulate.End
	for _, name := range gateways {
		ends, _ := cluster.Ends(name)
		sources = append(sources, ends...)
	}

	for _, b := range resolved.Backends {
		ends, _ := cluster.Ends(b.Pod)
		if b.Addr.IsValid() {
			ends = []simulate.End{cluster.End(b.Addr)}
		}
		for _, from := range sources {
			i := slices.IndexFunc(ends, func(to simulate.End) bool { return to.Addr.Is4() == from.Addr.Is4() })
			if i < 0 {
				continue
			}

			egress, ingress, err := cluster.Decide(from, ends[i], b.Proto, b.Port)
			if err != nil {
				return "", false
			}
			for _, side := range []simulate.Side{egress, ingress} {
				if side.Judged && side.Verdict != types.Allow {
					return side.Rule.String(), true
				}
			}
			judged = true
		}
	}
	return "", judged
}
