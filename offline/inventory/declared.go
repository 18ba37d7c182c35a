package inventory

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/types"
)

// DeclaredPorts is the annotation in which a suggested policy lists the ports that it opens because the cluster
// declares their clients, as in "443/TCP,53/UDP". With it, the rules are known to be needed also without the cluster.
const DeclaredPorts = "weir.dev/declared-ports"

type servicePort struct {
	service string // namespace/name
	port    int32
}

// serviceReference is how webhooks and APIServices name their server.
type serviceReference struct {
	Namespace, Name string
	Port            int32
}

type webhook struct {
	Name         string
	ClientConfig struct{ Service *serviceReference }
}

// addAPICallers notes the Services that the API server calls because of an object.
func (inv *Inventory) addAPICallers(o object) error {
	var spec struct {
		Service    *serviceReference
		Conversion struct{ Webhook webhook }
	}
	if o.Spec != nil {
		if err := json.Unmarshal(o.Spec, &spec); err != nil {
			return err
		}
	}

	add := func(s *serviceReference, caller string) {
		if s != nil {
			at := servicePort{s.Namespace + "/" + s.Name, cmp.Or(s.Port, 443)}
			inv.apiCallers[at] = min(caller, cmp.Or(inv.apiCallers[at], caller))
		}
	}
	add(spec.Service, "the APIService "+o.Metadata.Name)
	add(spec.Conversion.Webhook.ClientConfig.Service, "the conversion webhook of "+o.Metadata.Name)
	for _, w := range o.Webhooks {
		add(w.ClientConfig.Service, "the webhook "+w.Name)
	}
	return nil
}

// Declared returns an example of each call that is certain, by the cluster's objects or by the DeclaredPorts of policies.
func (inv *Inventory) Declared(policies []k8s.Object) (calls []*traffic.Connection, err error) {
	clients := map[string]netip.Addr{ // no network uses 0.0.0.0/8
		labels.NameRemoteNode:    netip.MustParseAddr("0.0.0.1"),
		labels.NameKubeAPIServer: netip.MustParseAddr("0.0.0.2"),
		labels.NameWorldIPv4:     netip.MustParseAddr("0.0.0.3"),
	}
	server := netip.MustParseAddr("0.1.0.0")
	add := func(namespace string, podLabels map[string]string, protocol types.Proto, port uint16, entities ...string) {
		pod := labels.Pod{Namespace: namespace, Cluster: "default", Labels: podLabels}
		to := &history.End{Labels: labels.PodLabels(pod).Strings()}
		server = server.Next()
		for _, entity := range entities {
			if entity == labels.NameWorld {
				entity = labels.NameWorldIPv4
			}
			c := &traffic.Connection{}
			c.Key = history.Key{From: &history.End{Labels: []string{"reserved:" + entity}}, To: to, Protocol: protocol, Port: port}
			c.Example = history.Example{FromAddr: clients[entity], ToAddr: server}
			calls = append(calls, c)
		}
	}

	for _, namespace := range inv.Namespaces() {
		for _, m := range inv.Members(namespace) {
			for _, p := range m.Ports {
				add(namespace, m.Labels, p.Protocol, p.Port, p.Clients...)
			}
		}
	}

	for _, o := range policies {
		meta, subject := Subject(o)
		if subject == nil || meta.Annotations[DeclaredPorts] == "" {
			continue
		}
		for text := range strings.SplitSeq(meta.Annotations[DeclaredPorts], ",") {
			number, name, _ := strings.Cut(strings.TrimSpace(text), "/")
			port, errPort := strconv.ParseUint(number, 10, 16)
			protocol, errProtocol := types.ParseProto(name)
			if errPort != nil || errProtocol != nil {
				return nil, fmt.Errorf("%s: the annotation %s has %q; write ports as in 443/TCP,53/UDP", o.Resource, DeclaredPorts, text)
			}
			add(o.Namespace, exampleLabels(subject), protocol, uint16(port), labels.NameRemoteNode, labels.NameKubeAPIServer, labels.NameWorld)
		}
	}
	return calls, nil
}

// Subject returns the metadata and the selector of a policy of the kinds that are suggested. The selector is nil for others.
func Subject(o k8s.Object) (metav1.ObjectMeta, *metav1.LabelSelector) {
	switch p := o.Value.(type) {
	case *networkingv1.NetworkPolicy:
		return p.ObjectMeta, &p.Spec.PodSelector
	case *api.CiliumNetworkPolicy:
		if p.Spec != nil {
			return p.ObjectMeta, p.Spec.EndpointSelector
		}
	}
	return metav1.ObjectMeta{}, nil
}

// exampleLabels returns those of a pod that a suggested selector matches.
func exampleLabels(s *metav1.LabelSelector) map[string]string {
	example := map[string]string{}
	for _, r := range s.MatchExpressions {
		if r.Operator == metav1.LabelSelectorOpExists {
			example[r.Key] = ""
		}
	}
	for key, value := range s.MatchLabels {
		example[key] = value
	}
	return example
}
