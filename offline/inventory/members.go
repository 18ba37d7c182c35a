package inventory

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	kubelabels "k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/types"
)

// Member is a present pod that policies can select, or the template of a workload that has no pod now.
type Member struct {
	Name   string // empty for a template
	Owner  string // as a history has it
	Labels map[string]string
	Ports  []ServedPort

	spec *corev1.PodSpec
	pod  *presentPod // nil for a template
}

// Workload names the member as the history does.
func (m Member) Workload(namespace string) history.Workload {
	return history.NewWorkload(namespace, m.Owner, m.Name)
}

// ContainerPorts returns those that the member's containers declare, each with only its number and protocol.
func (m Member) ContainerPorts() (ports []ServedPort) {
	for _, c := range (owner{pod: *m.spec}).containers() {
		for _, p := range c.Ports {
			if protocol, err := types.ParseProto(string(cmp.Or(p.Protocol, corev1.ProtocolTCP))); err == nil {
				ports = append(ports, ServedPort{Port: uint16(p.ContainerPort), Protocol: protocol})
			}
		}
	}
	return ports
}

// ServedPort is a port of a pod to which a Service leads.
type ServedPort struct {
	Service     string // namespace/name
	ServicePort int32
	Port        uint16
	Protocol    types.Proto
	Name        string // in the Service
	IsHeadless  bool   // the clients of the Service call the pod's own address

	// Clients are the entities that will call the port some day, whatever was recorded. Reason says why, for people.
	Clients []string
	Reason  string
}

// Namespaces returns those that have pods or workloads, sorted.
func (inv *Inventory) Namespaces() []string {
	if inv == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(inv.members))
}

// Members returns those of a namespace.
func (inv *Inventory) Members(namespace string) []Member {
	if inv == nil {
		return nil
	}
	return inv.members[namespace]
}

// Policies returns the valid policies of the cluster, without the emergency switch.
func (inv *Inventory) Policies() []k8s.Object {
	if inv == nil {
		return nil
	}
	return inv.policies
}

// ServiceSelector takes namespace/name. It returns nil if the Service is not known.
func (inv *Inventory) ServiceSelector(service string) map[string]string {
	if inv == nil {
		return nil
	}
	return inv.service(service).Spec.Selector
}

// SelectsNoPod reports whether a Service is known to have a selector that matches no present pod.
func (inv *Inventory) SelectsNoPod(service string) bool {
	selector := inv.ServiceSelector(service)
	if selector == nil {
		return false
	}

	namespace, _, _ := strings.Cut(service, "/")
	matches := kubelabels.SelectorFromValidatedSet(selector).Matches
	return !slices.ContainsFunc(inv.pods[namespace], func(p presentPod) bool { return matches(kubelabels.Set(p.Labels)) })
}

// listMembers runs once all objects are read.
func (inv *Inventory) listMembers() {
	inv.selecting = map[string]*serviceIndex{}
	for namespace, services := range inv.services {
		inv.selecting[namespace] = newServiceIndex(slices.Concat(services, inv.exposedBySlices(namespace)))
	}

	add := func(namespace string, m Member, spec *corev1.PodSpec) {
		if !spec.HostNetwork {
			m.spec = spec
			m.Ports = inv.servedPorts(namespace, m.Labels, owner{pod: *spec})
			inv.members[namespace] = append(inv.members[namespace], m)
		}
	}

	hasPod := map[name]bool{}
	for namespace, pods := range inv.pods {
		for i := range pods {
			p := &pods[i]
			m := Member{Name: p.Name, Owner: inv.workloadOf(namespace, &p.Pod), Labels: p.Labels, pod: p}
			hasPod[name{namespace, m.Owner}] = true
			add(namespace, m, &p.spec)
		}
	}

	for at, o := range inv.owners {
		if !hasPod[at] {
			add(at.namespace, Member{Owner: at.workload, Labels: kubelabels.Merge(o.labels, o.selector)}, &o.pod)
		}
	}

	for _, members := range inv.members {
		slices.SortFunc(members, func(a, b Member) int { return cmp.Or(cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Name, b.Name)) })
	}
}

// The Job of a CronJob has its name and eight digits of the scheduled time.
var scheduledJob = regexp.MustCompile(`^Job/(.+)-[0-9]{8}$`)

func (inv *Inventory) workloadOf(namespace string, pod *Pod) string {
	controller := metav1.GetControllerOf(pod)
	if controller == nil {
		return ""
	}

	deployment, hasHash := strings.CutSuffix(controller.Name, "-"+pod.Labels["pod-template-hash"])
	if controller.Kind == "ReplicaSet" && hasHash {
		return "Deployment/" + deployment
	}

	workload := controller.Kind + "/" + controller.Name
	cronJob := scheduledJob.ReplaceAllString(workload, "CronJob/$1")
	if _, exists := inv.owners[name{namespace, cronJob}]; exists {
		return cronJob
	}
	return workload
}

func (inv *Inventory) servedPorts(namespace string, podLabels map[string]string, o owner) (served []ServedPort) {
	for _, s := range inv.selecting[namespace].ofLabels(podLabels) {
		for _, p := range s.Spec.Ports {
			protocol, err := types.ParseProto(string(cmp.Or(p.Protocol, corev1.ProtocolTCP)))
			number := o.portNumber(cmp.Or(p.TargetPort, intstr.FromInt32(p.Port)))
			if err != nil || number == 0 {
				continue
			}

			port := ServedPort{
				Service:     namespace + "/" + s.Name,
				ServicePort: p.Port,
				Port:        number,
				Protocol:    protocol,
				Name:        p.Name,
				IsHeadless:  s.Spec.ClusterIP == corev1.ClusterIPNone,
			}
			caller := inv.apiCallers[servicePort{port.Service, p.Port}]
			switch {
			case isExposed(s):
				port.Clients = []string{labels.NameRemoteNode, labels.NameWorld}
				port.Reason = fmt.Sprintf("the Service %s is public", port.Service)
			case caller != "" && protocol == types.ProtoTCP:
				port.Clients = []string{labels.NameKubeAPIServer, labels.NameRemoteNode}
				port.Reason = "the API server calls " + caller
			}
			served = append(served, port)
		}
	}
	return served
}

// portNumber returns 0 for a name that the pod lacks.
func (o owner) portNumber(port intstr.IntOrString) uint16 {
	for _, c := range o.containers() {
		for _, p := range c.Ports {
			if port.StrVal != "" && p.Name == port.StrVal {
				return uint16(p.ContainerPort)
			}
		}
	}
	return uint16(port.IntVal)
}
