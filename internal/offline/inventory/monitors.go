package inventory

import (
	"encoding/json"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubelabels "k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/weirnet/weir/pkg/types"
)

// monitor is the spec of a ServiceMonitor or a PodMonitor of the Prometheus Operator.
type monitor struct {
	Selector          metav1.LabelSelector
	NamespaceSelector struct {
		Any        bool
		MatchNames []string
	}
	Endpoints, PodMetricsEndpoints []monitoredPort

	place string
}

type monitoredPort struct{ Port string }

func (inv *Inventory) addMonitor(namespace string, o object) error {
	m := monitor{place: o.Kind + " " + o.Metadata.Name}
	if o.Spec == nil {
		return nil
	}
	err := json.Unmarshal(o.Spec, &m)
	if len(m.NamespaceSelector.MatchNames) == 0 {
		m.NamespaceSelector.MatchNames = []string{namespace}
	}
	inv.monitors = append(inv.monitors, m)
	return err
}

// MonitorCalls returns the scrapes that monitors ask for. Their client is not known.
func (inv *Inventory) MonitorCalls() (calls []Call) {
	for _, namespace := range inv.Namespaces() {
		for _, m := range inv.monitors {
			if !m.NamespaceSelector.Any && !slices.Contains(m.NamespaceSelector.MatchNames, namespace) {
				continue
			}
			if selector, err := metav1.LabelSelectorAsSelector(&m.Selector); err == nil { // otherwise nothing is scraped
				calls = append(calls, inv.scrapedServices(namespace, m, selector)...)
				calls = append(calls, inv.scrapedPods(namespace, m, selector)...)
			}
		}
	}
	return slices.DeleteFunc(calls, func(c Call) bool { return len(c.targets) == 0 })
}

func (inv *Inventory) scrapedServices(namespace string, m monitor, selector kubelabels.Selector) (calls []Call) {
	for _, s := range inv.services[namespace] {
		for _, p := range s.Spec.Ports {
			if p.Name != "" && slices.Contains(m.Endpoints, monitoredPort{p.Name}) && selector.Matches(kubelabels.Set(s.Labels)) {
				name, port := namespace+"/"+s.Name, uint16(p.Port)
				calls = append(calls, Call{Service: name, Port: port, Place: m.place, targets: inv.targetsOf(name, port)})
			}
		}
	}
	return calls
}

func (inv *Inventory) scrapedPods(namespace string, m monitor, selector kubelabels.Selector) (calls []Call) {
	for _, endpoint := range m.PodMetricsEndpoints {
		for _, pod := range inv.configuredMembers(namespace) {
			port := owner{pod: *pod.spec}.portNumber(intstr.FromString(endpoint.Port))
			if port != 0 && selector.Matches(kubelabels.Set(pod.Labels)) {
				calls = append(calls, Call{Port: port, Place: m.place, targets: []target{{pod, namespace, types.ProtoTCP, port}}})
			}
		}
	}
	return calls
}
