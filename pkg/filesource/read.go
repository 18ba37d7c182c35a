package filesource

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// contents is what one file holds.
type contents struct {
	pods       []*workload.Pod
	namespaces []*workload.Namespace
	nodes      []*workload.Node
	policies   map[string]*translated          // by resource id
	ports      map[string][]workload.NamedPort // every container port by pod key, also ports without a name
	groups     []*workload.CIDRGroup
	services   []*workload.Service // without addresses
	slices     []*workload.EndpointSlice
	ingresses  []*workload.Ingress
	tolerated  map[string]source.Problem // by object id; see tolerate
	lines      map[string]int            // by object id
	order      []string                  // object ids as they stand
	skipped    skips
	closed     *closedForm // set if its only policy is a closed form

	// Only with Options.Offline:
	templates []*template
	parents   map[ref]ref // the owners of pods and workloads
	objects   []k8s.Object
	tests     []k8s.Document
}

// translated is a policy object and its translation, at first without references.
type translated struct {
	object k8s.Object
	k8s.Translation
	keys []string // filtered label keys that it names
}

func newContents() *contents {
	return &contents{policies: map[string]*translated{}, ports: map[string][]workload.NamedPort{}, lines: map[string]int{}, tolerated: map[string]source.Problem{}}
}

// Options says how objects are read.
type Options struct {
	ClusterName  string         // cluster name of the pods that policies select
	Labels       *labels.Filter // the agent's filter; nil: all labels are identity-relevant
	NodeName     string         // the Node object of this name is the local node
	NoRouting    bool           // no route depends on the pod prefixes of nodes, so a wrong one is only a warning
	ExternalLast bool           // a node's ExternalIPs come last, because a tunnel needs an address that a device has

	// Offline is for the commands without an agent: pods are derived from workloads, and
	// tests are kept. An agent sets none of the fields from here on.
	Offline   bool
	Replicas  bool                              // derive as many pods as a workload has replicas, instead of one
	Namespace string                            // of the objects that name none; empty: "default"
	SkipKinds []string                          // unsupported kinds that are skipped instead of refused
	Stream    func(path string) ([]byte, error) // returns the text of a path for which IsStream holds
	Cache     *Cache                            // nil: every text is parsed

	streamed bool // the text comes from Stream
}

// translation returns the options for translating policies that may use these references.
func (o Options) translation(r *k8s.References) k8s.Options {
	return k8s.Options{ClusterName: o.ClusterName, References: r}
}

// parse reads a file's text. If there is an error, nothing of the file counts.
func parse(text []byte, file string, o Options) (*contents, error) {
	c := newContents()
	if err := c.read(text, file, o); err != nil {
		return nil, err
	}
	return c, nil
}

// read adds the valid objects of a text, and returns the errors of the others.
func (c *contents) read(text []byte, file string, o Options) error {
	var errs []error
	err := k8s.EachDocument(text, file, func(d k8s.Document) {
		if err := c.add(d, o); err != nil {
			errs = append(errs, err)
		}
	})
	return errors.Join(append([]error{err}, errs...)...)
}

func (c *contents) add(d k8s.Document, o Options) error {
	d.DefaultNamespace = o.Namespace
	// kustomize gives its namespace to all kinds that it does not know. In a file,
	// which an agent may read, the namespace is refused.
	if clean, stray := d.WithoutStrayNamespace(); stray && o.streamed {
		c.tolerate(d, d.Kind+"/"+d.Name, problem(d, "metadata.namespace", "is ignored, because this kind applies to the whole cluster; remove it before an agent reads the object"))
		d = clean
	}
	switch {
	case d.IsTest():
		if o.Offline {
			c.tests = append(c.tests, d)
		}
		return nil
	case isIngress(d):
		c.addIngress(d)
		return nil
	case d.IsPolicy():
		return c.addPolicy(d, o)
	case o.Offline && isWorkload(d):
		return c.addWorkload(d, o)
	case d.Kind == api.KindCIDRGroup:
		return c.addGroup(d)
	case d.APIVersion == "discovery.k8s.io/v1" && d.Kind == "EndpointSlice":
		return c.addSlice(d)
	case d.APIVersion != "v1":
	case d.Kind == "Pod":
		return c.addPod(d, o)
	case d.Kind == "Namespace":
		return c.addNamespace(d)
	case d.Kind == "Node":
		return c.addNode(d, o)
	case d.Kind == k8s.KindService:
		return c.addService(d)
	}
	return c.skip(d, o)
}

func problem(d k8s.Document, path, text string) error {
	return &k8s.FieldError{File: d.File, Line: d.LineOf(path), Kind: d.Kind, Namespace: d.Namespace, Name: d.Name, Path: path, Problem: text}
}

// note records an object's id, and refuses an id that the file has already.
func (c *contents) note(d k8s.Document, id string) error {
	if line, twice := c.lines[id]; twice {
		return problem(d, "metadata.name", fmt.Sprintf("is also the name of the object in line %d; rename one of them", line))
	}
	c.lines[id] = d.Line
	c.order = append(c.order, id)
	return nil
}

func (c *contents) addPolicy(d k8s.Document, o Options) error {
	obj, err := d.Policy()
	if err != nil {
		return err
	}
	if o.Offline {
		c.objects = append(c.objects, obj)
	}
	tr, err := k8s.TranslateTraced(obj, o.translation(nil))
	if err != nil {
		return err
	}
	if err := c.note(d, obj.ID()); err != nil {
		return err
	}
	c.policies[obj.ID()] = o.translated(obj, tr)
	return nil
}

func (c *contents) addPod(d k8s.Document, o Options) error {
	var p corev1.Pod
	if err := d.Decode(&p); err != nil {
		return err
	}
	if err := named(d, &p.ObjectMeta); err != nil {
		return err
	}
	row := &workload.Pod{
		Namespace: p.Namespace, Name: p.Name, UID: string(p.UID), Labels: workload.LabelsOf(p.Labels), Annotations: p.Annotations,
		Node: p.Spec.NodeName, HostNetwork: p.Spec.HostNetwork, Phase: string(p.Status.Phase), ServiceAccount: p.Spec.ServiceAccountName,
		Bandwidth: bandwidthOf(p.Annotations), Condition: conditionOf(&p), Workload: controllerName(&p.ObjectMeta),
	}
	ports, err := podPorts(d, "spec", containersOf(p.Spec.InitContainers), containersOf(p.Spec.Containers))
	if err != nil {
		return err
	}
	if len(ports) > 0 {
		c.ports[row.Key()], row.NamedPorts = ports, withNames(ports)
	}
	if !p.Spec.HostNetwork && (row.Node == "" || row.Node == o.NodeName) {
		row.HostPorts = hostPortsOf(p.Spec.Containers)
	}
	if o.Offline {
		c.noteOwner(ref{"Pod", p.Namespace, p.Name}, p.OwnerReferences)
	}
	ips := p.Status.PodIPs
	if len(ips) == 0 && p.Status.PodIP != "" {
		ips = []corev1.PodIP{{IP: p.Status.PodIP}}
	}
	for i, ip := range ips {
		a, err := netip.ParseAddr(ip.IP)
		if err != nil || a.Zone() != "" {
			field := "status.podIP"
			if len(p.Status.PodIPs) > 0 {
				field = fmt.Sprintf("status.podIPs[%d].ip", i)
			}
			return problem(d, field, fmt.Sprintf("%q is not an IP address; give one like 10.0.0.1, or remove it", ip.IP))
		}
		row.IPs = append(row.IPs, a.Unmap())
	}
	c.pods = append(c.pods, row)
	return c.note(d, "Pod/"+row.Key())
}

func containersOf(list []corev1.Container) (out []container) {
	for i := range list {
		out = append(out, container{Ports: list[i].Ports, RestartPolicy: list[i].RestartPolicy})
	}
	return out
}

// podPorts returns the ports of all containers that run as long as the pod, whose spec has
// the path at. An init container counts only if its restartPolicy is Always; the ports of
// other init containers are only checked.
func podPorts(d k8s.Document, at string, inits, containers []container) (out []workload.NamedPort, err error) {
	for i, ctr := range inits {
		ports, err := portsOf(d, fmt.Sprintf("%s.initContainers[%d]", at, i), ctr)
		if err != nil {
			return nil, err
		}
		if ctr.RestartPolicy != nil && *ctr.RestartPolicy == corev1.ContainerRestartPolicyAlways {
			out = append(out, ports...)
		}
	}
	for i, ctr := range containers {
		ports, err := portsOf(d, fmt.Sprintf("%s.containers[%d]", at, i), ctr)
		if err != nil {
			return nil, err
		}
		out = append(out, ports...)
	}
	return out, nil
}

func withNames(ports []workload.NamedPort) (out []workload.NamedPort) {
	for _, p := range ports {
		if p.Name != "" {
			out = append(out, p)
		}
	}
	return out
}

// portsOf reads the ports of a container, also ports without a name.
func portsOf(d k8s.Document, at string, ctr container) (out []workload.NamedPort, err error) {
	for j, port := range ctr.Ports {
		path := func(field string) string { return fmt.Sprintf("%s.ports[%d].%s", at, j, field) }
		if port.ContainerPort < 1 || port.ContainerPort > 65535 {
			return nil, problem(d, path("containerPort"), fmt.Sprintf("%d is not a port; give 1 to 65535", port.ContainerPort))
		}
		proto := types.ProtoTCP
		if port.Protocol != "" {
			if proto, err = types.ParseProto(string(port.Protocol)); err != nil || !proto.HasPorts() {
				return nil, problem(d, path("protocol"), fmt.Sprintf("%q is not known; give TCP, UDP or SCTP", port.Protocol))
			}
		}
		out = append(out, workload.NamedPort{Name: port.Name, Proto: proto, Port: uint16(port.ContainerPort)})
	}
	return out, nil
}

func (c *contents) addNamespace(d k8s.Document) error {
	var n corev1.Namespace
	if err := d.Decode(&n); err != nil {
		return err
	}
	if err := checkNames(d, n.Name, n.Name); err != nil {
		return err
	}
	c.namespaces = append(c.namespaces, &workload.Namespace{Name: n.Name, Labels: n.Labels})
	return c.note(d, "Namespace/"+n.Name)
}

func (c *contents) addNode(d k8s.Document, o Options) error {
	var n corev1.Node
	if err := d.Decode(&n); err != nil {
		return err
	}
	if err := checkNames(d, metav1.NamespaceDefault, n.Name); err != nil {
		return err
	}
	row := &workload.Node{Name: n.Name, Labels: n.Labels, Local: n.Name == o.NodeName, Draining: isDraining(&n)}
	var external []netip.Addr
	for i, a := range n.Status.Addresses {
		if a.Type != corev1.NodeInternalIP && a.Type != corev1.NodeExternalIP {
			continue
		}
		addr, err := netip.ParseAddr(a.Address)
		if err != nil || addr.Zone() != "" {
			return problem(d, fmt.Sprintf("status.addresses[%d].address", i), fmt.Sprintf("%q is not an IP address; give one like 192.0.2.1", a.Address))
		}
		if !slices.Contains(n.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: a.Address}) {
			row.External = append(row.External, addr.Unmap())
		}
		if a.Type == corev1.NodeExternalIP && o.ExternalLast {
			external = append(external, addr.Unmap())
		} else {
			row.Addresses = append(row.Addresses, addr.Unmap())
		}
	}
	row.Addresses = append(row.Addresses, external...)
	var err error
	if row.PodCIDRs, err = podCIDRs(d, n.Spec); err != nil && !o.NoRouting {
		return err
	}
	c.tolerate(d, "Node/"+n.Name, err)
	c.nodes = append(c.nodes, row)
	return c.note(d, "Node/"+n.Name)
}

// podCIDRs reads spec.podCIDRs, or spec.podCIDR if the list is empty.
func podCIDRs(d k8s.Document, spec corev1.NodeSpec) (out []netip.Prefix, err error) {
	texts := spec.PodCIDRs
	if len(texts) == 0 && spec.PodCIDR != "" {
		texts = []string{spec.PodCIDR}
	}
	for i, text := range texts {
		p, err := netip.ParsePrefix(text)
		if p = p.Masked(); err != nil || p.Addr().Is4In6() || !p.Addr().IsGlobalUnicast() {
			field := "spec.podCIDR"
			if len(spec.PodCIDRs) > 0 {
				field = fmt.Sprintf("spec.podCIDRs[%d]", i)
			}
			return nil, problem(d, field, fmt.Sprintf("%q is not a prefix that pods can have; give one such as 10.244.1.0/24", text))
		}
		out = append(out, p)
	}
	return out, nil
}

// named checks name and namespace of a namespaced object. An empty namespace becomes
// the default one.
func named(d k8s.Document, m *metav1.ObjectMeta) error {
	if m.Namespace == "" {
		m.Namespace = cmp.Or(d.DefaultNamespace, metav1.NamespaceDefault)
	}
	return checkNames(d, m.Namespace, m.Name)
}

func checkNames(d k8s.Document, namespace, name string) error {
	if name == "" {
		return problem(d, "metadata.name", "is missing; give the object a name")
	}
	if !k8s.ValidNamespace(namespace) {
		field := "metadata.namespace"
		if d.Kind == "Namespace" {
			field = "metadata.name"
		}
		return problem(d, field, fmt.Sprintf("%q is not a valid namespace name; use at most 63 characters of a-z, 0-9 and -", namespace))
	}
	if !k8s.ValidName(name) {
		return problem(d, "metadata.name", fmt.Sprintf("%q is not a valid object name; use at most 253 characters of a-z, 0-9, - and .", name))
	}
	return nil
}
