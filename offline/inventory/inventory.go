package inventory

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"path"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

// Inventory holds workloads, Services and policies.
type Inventory struct {
	owners   map[name]owner
	services map[string][]corev1.Service            // by namespace
	pods     map[string][]presentPod                // by namespace
	backends map[string][]netip.Addr                // by namespace/name of their Service
	slices   map[string][]discoveryv1.EndpointSlice // likewise
	policies []k8s.Object
	calico   []k8s.Object

	members    map[string][]Member      // by namespace
	selecting  map[string]*serviceIndex // by namespace
	apiCallers map[servicePort]string   // why the API server calls a port

	namespaces map[string]map[string]string // their labels
	configMaps map[string]ConfigMaps        // by namespace
	routes     []route
	monitors   []monitor
	grants     map[string][]referenceGrant // by namespace
}

// Pod is the metadata of a pod.
type Pod = metav1.ObjectMeta

type presentPod struct {
	Pod
	spec     corev1.PodSpec
	hasEnded bool
}

type name struct{ namespace, workload string } // Kind/name

func (n name) String() string      { return n.namespace + "/" + path.Base(n.workload) }
func (n name) is(kind string) bool { return path.Dir(n.workload) == kind }

type owner struct {
	selector    map[string]string
	labels      map[string]string // of its template
	annotations map[string]string // likewise, but not of a CronJob
	pod         corev1.PodSpec
	schedule    string // of a CronJob
	isSingle    bool   // it has one replica
}

func newInventory() *Inventory {
	return &Inventory{
		owners:     map[name]owner{},
		services:   map[string][]corev1.Service{},
		pods:       map[string][]presentPod{},
		members:    map[string][]Member{},
		apiCallers: map[servicePort]string{},
		backends:   map[string][]netip.Addr{},
		slices:     map[string][]discoveryv1.EndpointSlice{},
		namespaces: map[string]map[string]string{},
		configMaps: map[string]ConfigMaps{},
		grants:     map[string][]referenceGrant{},
	}
}

// Read takes YAML documents, and ignores the kinds that it has no use for.
func Read(text []byte) (*Inventory, error) {
	inv := newInventory()
	documents := yaml.NewYAMLToJSONDecoder(bytes.NewReader(text))
	for {
		var o object
		err := documents.Decode(&o.text)
		if errors.Is(err, io.EOF) {
			inv.listMembers()
			return inv, nil
		}
		if err == nil && len(o.text) > 0 {
			err = json.Unmarshal(o.text, &o)
		}
		if err = cmp.Or(err, inv.add(o)); err != nil {
			return nil, fmt.Errorf("read the workloads: %s %q: %w", o.Kind, o.Metadata.Name, err)
		}
	}
}

type object struct {
	APIVersion string
	Kind       string
	Metadata   metav1.ObjectMeta
	Spec       json.RawMessage
	Endpoints  []discoveryv1.Endpoint
	Ports      []discoveryv1.EndpointPort
	Webhooks   []webhook
	Status     struct {
		Phase        string
		LoadBalancer corev1.LoadBalancerStatus
	}

	text json.RawMessage
}

func (inv *Inventory) add(o object) (err error) {
	at := name{cmp.Or(o.Metadata.Namespace, "default"), o.Kind + "/" + o.Metadata.Name}

	switch o.Kind {
	case "Deployment", "StatefulSet", "DaemonSet":
		var spec appsv1.ReplicaSetSpec // the fields that these kinds share
		err = json.Unmarshal(o.Spec, &spec)
		if spec.Selector != nil {
			inv.owners[at] = owner{
				selector:    spec.Selector.MatchLabels,
				labels:      spec.Template.Labels,
				annotations: spec.Template.Annotations,
				pod:         spec.Template.Spec,
				isSingle:    spec.Replicas == nil || *spec.Replicas == 1,
			}
		}
	case "CronJob":
		var spec batchv1.CronJobSpec
		err = json.Unmarshal(o.Spec, &spec)
		template := spec.JobTemplate.Spec.Template
		inv.owners[at] = owner{labels: template.Labels, pod: template.Spec, schedule: spec.Schedule}
	case "Pod":
		p := presentPod{Pod: o.Metadata, hasEnded: o.Status.Phase == "Succeeded" || o.Status.Phase == "Failed"}
		if o.Spec != nil {
			err = json.Unmarshal(o.Spec, &p.spec)
		}
		inv.pods[at.namespace] = append(inv.pods[at.namespace], p)
	case "ValidatingWebhookConfiguration", "MutatingWebhookConfiguration", "CustomResourceDefinition", "APIService":
		err = inv.addAPICallers(o)
	case "Namespace":
		inv.namespaces[o.Metadata.Name] = o.Metadata.Labels

	case "ConfigMap":
		err = inv.addConfigMap(at.namespace, o)

	case "Ingress", "HTTPRoute", "GRPCRoute", "ReferenceGrant":
		err = inv.addRoutes(at.namespace, o)

	case "ServiceMonitor", "PodMonitor":
		err = inv.addMonitor(at.namespace, o)

	case "EndpointSlice":
		service := at.namespace + "/" + o.Metadata.Labels["kubernetes.io/service-name"]
		inv.slices[service] = append(inv.slices[service], discoveryv1.EndpointSlice{Endpoints: o.Endpoints, Ports: o.Ports})
		for _, e := range o.Endpoints {
			for _, text := range e.Addresses {
				if addr, err := netip.ParseAddr(text); err == nil {
					inv.backends[service] = append(inv.backends[service], addr)
				}
			}
		}
	case "Service":
		s := corev1.Service{ObjectMeta: o.Metadata}
		s.Status.LoadBalancer = o.Status.LoadBalancer
		err = json.Unmarshal(o.Spec, &s.Spec)
		inv.services[at.namespace] = append(inv.services[at.namespace], s)
	default:
		if (k8s.Document{APIVersion: o.APIVersion}).IsCalico() {
			d, _ := k8s.FromJSON(o.text, "")
			if valid, wrong := d.Calico(); wrong == nil { // weir policy lint --live reports the others
				inv.calico = append(inv.calico, valid)
			}
		} else if slices.Contains(k8s.Kinds(), o.Kind) {
			valid, _ := k8s.Decode(o.text, "") // weir check enforcement reports the others
			isSwitch := func(o k8s.Object) bool { return allowall.Is(o.Resource) }
			inv.policies = append(inv.policies, slices.DeleteFunc(valid, isSwitch)...)
		}
	}
	return err
}

// Calico returns Calico's policies, network sets and tiers. Policies leaves them out, because no agent enforces them.
func (inv *Inventory) Calico() []k8s.Object {
	if inv == nil {
		return nil
	}
	return inv.calico
}

func (inv *Inventory) ownerOf(e *history.End) (o owner, known bool) {
	if inv != nil {
		o, known = inv.owners[name{e.Namespace(), e.Workload}]
	}
	return o, known
}

// Selector returns the matchLabels of a workload, or nil.
func (inv *Inventory) Selector(namespace, workload string) map[string]string {
	if inv == nil {
		return nil
	}
	return inv.owners[name{namespace, workload}].selector
}

func (o owner) containers() []corev1.Container {
	return slices.Concat(o.pod.InitContainers, o.pod.Containers)
}

// declares reports whether one of the pod's ports has a number and meets a condition.
func (o owner) declares(number uint16, meets func(corev1.ContainerPort) bool) bool {
	return slices.ContainsFunc(o.containers(), func(c corev1.Container) bool {
		return slices.ContainsFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.ContainerPort == int32(number) && meets(p) })
	})
}

func (o owner) resolves(port intstr.IntOrString, number uint16) bool {
	if port.IntVal == int32(number) {
		return true
	}
	return port.StrVal != "" && o.declares(number, func(p corev1.ContainerPort) bool { return p.Name == port.StrVal })
}

// MayBeProbed reports whether the kubelet probes a port of a pod, or the pod's probes are not known.
func (inv *Inventory) MayBeProbed(pod *history.End, port uint16) bool {
	o, known := inv.ownerOf(pod)
	probes := func(p *corev1.Probe) bool {
		if p == nil {
			return false
		}
		return (p.HTTPGet != nil && o.resolves(p.HTTPGet.Port, port)) ||
			(p.TCPSocket != nil && o.resolves(p.TCPSocket.Port, port)) ||
			(p.GRPC != nil && p.GRPC.Port == int32(port))
	}

	return !known || slices.ContainsFunc(o.containers(), func(c corev1.Container) bool {
		return probes(c.StartupProbe) || probes(c.ReadinessProbe) || probes(c.LivenessProbe)
	})
}

func selects(s *corev1.Service, pod *history.End) bool {
	for key, value := range s.Spec.Selector {
		if !slices.Contains(pod.Labels, labels.New(labels.SourceK8s, key, value).String()) && !slices.Contains(pod.Omitted, key) {
			return false
		}
	}
	return len(s.Spec.Selector) > 0
}

// IsPublic reports whether a node port, load balancer, external IP or host port leads to a port of a pod.
func (inv *Inventory) IsPublic(pod *history.End, port uint16) bool {
	return inv.hasExposedService(pod, port) || inv.hasHostPort(pod, port)
}

// IsOnlyHostPort reports whether a host port is the only way from outside to a port of a pod.
func (inv *Inventory) IsOnlyHostPort(pod *history.End, port uint16) bool {
	return inv.hasHostPort(pod, port) && !inv.hasExposedService(pod, port)
}

func (inv *Inventory) hasHostPort(pod *history.End, port uint16) bool {
	o, _ := inv.ownerOf(pod)
	return o.declares(port, func(p corev1.ContainerPort) bool { return p.HostPort != 0 })
}

func (inv *Inventory) hasExposedService(pod *history.End, port uint16) bool {
	if inv == nil {
		return false
	}

	o, _ := inv.ownerOf(pod)
	leadsToPort := func(p corev1.ServicePort) bool {
		return o.resolves(cmp.Or(p.TargetPort, intstr.FromInt32(p.Port)), port)
	}
	return slices.ContainsFunc(inv.selecting[pod.Namespace()].ofEnd(pod), func(s *corev1.Service) bool {
		return isExposed(s) && slices.ContainsFunc(s.Spec.Ports, leadsToPort)
	})
}

func isExposed(s *corev1.Service) bool {
	return s.Spec.Type == corev1.ServiceTypeNodePort || s.Spec.Type == corev1.ServiceTypeLoadBalancer || len(s.Spec.ExternalIPs) > 0
}

// MayMoveBetweenNodes reports whether a pod that is no DaemonSet's serves a port at the address of its node.
func (inv *Inventory) MayMoveBetweenNodes(port uint16) bool {
	if inv == nil {
		return false
	}

	serves := func(at name, pod corev1.PodSpec) bool {
		isAtNode := func(p corev1.ContainerPort) bool {
			return p.HostPort == int32(port) || (pod.HostNetwork && p.ContainerPort == int32(port))
		}
		hasPort := func(c corev1.Container) bool { return slices.ContainsFunc(c.Ports, isAtNode) }
		return !at.is("DaemonSet") && slices.ContainsFunc(owner{pod: pod}.containers(), hasPort)
	}

	for at, o := range inv.owners {
		if serves(at, o.pod) {
			return true
		}
	}
	for namespace, pods := range inv.pods {
		for i := range pods {
			if serves(name{namespace, inv.workloadOf(namespace, &pods[i].Pod)}, pods[i].spec) {
				return true
			}
		}
	}
	return false
}
