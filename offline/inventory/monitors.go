package inventory

import (
	"cmp"
	"encoding/json"
	"slices"

	corev1 "k8s.io/api/core/v1"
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

	namespace, place string
}

// monitoredPort is an endpoint of a monitor. The first of its fields that is set counts.
type monitoredPort struct {
	Port       string // the name in the Service, or for a PodMonitor in the container
	PortNumber int32
	TargetPort intstr.IntOrString // of a container
}

// numberIn returns the port of a pod that an endpoint names without a Service, or 0.
// Prometheus discovers only the ports that a container declares.
func (p monitoredPort) numberIn(pod Member) uint16 {
	o := owner{pod: *pod.spec}
	number := o.portNumber(cmp.Or(intstr.IntOrString{StrVal: p.Port}, intstr.IntOrString{IntVal: p.PortNumber}, p.TargetPort))
	if !o.declares(number, func(corev1.ContainerPort) bool { return true }) {
		return 0
	}
	return number
}

func (inv *Inventory) addMonitor(namespace string, o object) error {
	m := monitor{namespace: namespace, place: o.Kind + " " + o.Metadata.Name}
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
		if !selector.Matches(kubelabels.Set(s.Labels)) {
			continue
		}

		name := namespace + "/" + s.Name
		for _, endpoint := range m.Endpoints {
			if endpoint.Port == "" && len(s.Spec.Selector) > 0 {
				calls = append(calls, inv.scrapesOf(namespace, m, endpoint, kubelabels.ValidatedSetSelector(s.Spec.Selector))...)
			}
			for _, p := range s.Spec.Ports {
				if port := uint16(p.Port); p.Name != "" && p.Name == endpoint.Port {
					calls = append(calls, Call{Service: name, Port: port, Place: m.place, targets: inv.targetsOf(name, port)})
				}
			}
		}
	}
	return calls
}

func (inv *Inventory) scrapedPods(namespace string, m monitor, selector kubelabels.Selector) (calls []Call) {
	for _, endpoint := range m.PodMetricsEndpoints {
		calls = append(calls, inv.scrapesOf(namespace, m, endpoint, selector)...)
	}
	return calls
}

// scrapesOf returns a call to each selected workload that has the port of an endpoint.
func (inv *Inventory) scrapesOf(namespace string, m monitor, endpoint monitoredPort, pods kubelabels.Selector) (calls []Call) {
	for _, pod := range inv.configuredMembers(namespace) {
		if port := endpoint.numberIn(pod); port != 0 && pods.Matches(kubelabels.Set(pod.Labels)) {
			calls = append(calls, Call{Port: port, Place: m.place, targets: []target{{pod, namespace, types.ProtoTCP, port}}})
		}
	}
	return calls
}
