package manifest

import (
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
)

// contents is what one file holds.
type contents struct {
	pods       []*workload.Pod
	namespaces []*workload.Namespace
	nodes      []*workload.Node
	policies   map[string]*objects.Policy      // by resource id
	ports      map[string][]workload.NamedPort // every container port by pod key, also ports without a name
	groups     []*workload.CIDRGroup
	services   []*workload.Service // without addresses
	slices     []*workload.EndpointSlice
	ingresses  []*workload.Ingress
	tolerated  map[string]source.Problem // by object id; see tolerate
	lines      map[string]int            // by object id
	order      []string                  // object ids as they stand
	skipped    skips

	// Only with Options.Offline:
	templates []*template
	leftOut   []LeftOut
	parents   map[ref]ref // the owners of pods and workloads
	objects   []k8s.Object
	tests     []k8s.Document
	calico    []calicoObject
}

func newContents() *contents {
	return &contents{policies: map[string]*objects.Policy{}, ports: map[string][]workload.NamedPort{}, lines: map[string]int{}, tolerated: map[string]source.Problem{}}
}

// Options says how objects are read.
type Options struct {
	ClusterName    string         // cluster name of the pods that policies select
	Labels         *labels.Filter // the agent's filter; nil: all labels are identity-relevant
	NodeName       string         // the Node object of this name is the local node
	NoRouting      bool           // no route depends on the pod prefixes of nodes, so a wrong one is only a warning
	ExternalLast   bool           // a node's ExternalIPs come last, because a tunnel needs an address that a device has
	ForeignTunnels bool           // Calico's tunnel addresses count for their nodes; its annotations stay when Weir replaces it
	IngressPods    string         // see k8s.Options
	EgressGateway  bool           // CiliumEgressGatewayPolicies are read; otherwise they are skipped with a warning

	HostPolicyRefusal string // why Put refuses new and changed host policies, with the next step; empty: it takes them

	// Offline is for the commands without an agent: pods are derived from workloads, and
	// tests are kept. An agent sets none of the fields from here on.
	Offline    bool
	MayBeEmpty bool                                 // input that is only empty files gets warnings instead of an error
	Replicas   bool                                 // derive as many pods as a workload has replicas, instead of one
	Namespace  string                               // of the objects that name none; empty: "default"
	SkipKinds  []string                             // unsupported kinds that are skipped instead of refused
	Stream     func(path string) ([]byte, error)    // returns the text of a path for which IsStream holds
	Cache      *Cache                               // nil: every text is parsed
	Render     func(path string) (*Rendered, error) // nil, or a nil result: the files of the path are read
	FileName   func(path string) string             // gives the name of a file in problems and rules; nil: its path

	streamed bool // the text comes from Stream
	rendered bool // the document comes from Render
	live     bool // and from a cluster

	charts []func() []string // of all paths; see Rendered
}

// conversion returns the options for pkg/source/objects.
func (o Options) conversion() objects.Options {
	return objects.Options{ClusterName: o.ClusterName, NodeName: o.NodeName, Labels: o.Labels, NoRouting: o.NoRouting, ExternalLast: o.ExternalLast,
		Tunnels: o.ForeignTunnels || o.Offline, IngressPods: o.IngressPods, EgressGateway: o.EgressGateway}
}

// ProblemsOf splits the joined errors of a file into problems.
func ProblemsOf(err error, name string) []source.Problem { return objects.ProblemsOf(err, name) }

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
		if err := c.add(d, o); err != nil && !c.addClosedGateway(d, o, err) {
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
		c.tolerate(d, d.Kind+"/"+d.Name, objects.Mistake(d, "metadata.namespace", "is ignored, because this kind applies to the whole cluster", "remove it before an agent reads the object"))
		d = clean
	}
	switch {
	case d.IsTest():
		if o.Offline {
			c.tests = append(c.tests, d)
		}
		return nil
	case o.Offline && d.IsCalico():
		return c.addCalico(d, o)
	case isIngress(d):
		c.addIngress(d)
		return nil
	case isGateway(d) && !o.readsGateways():
		c.skipGateway(d, o)
		return nil
	case d.IsPolicy():
		return c.addPolicy(d, o)
	case o.Offline && isWorkload(d):
		return c.addWorkload(d, o)
	case d.Kind == api.KindCIDRGroup:
		return c.addGroup(d)
	case d.APIVersion == "discovery.k8s.io/v1" && d.Kind == "EndpointSlice":
		return c.addSlice(d, o)
	case d.APIVersion != "v1":
	case d.Kind == "Pod":
		return c.addPod(d, o)
	case d.Kind == "Namespace":
		return c.addNamespace(d)
	case d.Kind == "Node":
		return c.addNode(d, o)
	case d.Kind == k8s.KindService:
		return c.addService(d, o)
	}
	return c.skip(d, o)
}

// note records an object's id, and refuses an id that the file has already.
func (c *contents) note(d k8s.Document, id string) error {
	if line, twice := c.lines[id]; twice {
		return objects.Mistake(d, "metadata.name", fmt.Sprintf("is also the name of the object in line %d", line), "rename one of them")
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
	p, err := objects.Translate(obj, nil, o.conversion())
	if err != nil {
		return err
	}
	if err := c.note(d, obj.ID()); err != nil {
		return err
	}
	c.policies[obj.ID()] = p
	return nil
}

// decode reads a workload. One of a cluster counts as it does for the agents there.
func (o Options) decode(d k8s.Document, object runtime.Object) error {
	err := d.Decode(object)
	if err == nil && o.live {
		objects.Normalize(object)
	}
	return err
}

func (c *contents) addPod(d k8s.Document, o Options) error {
	var p corev1.Pod
	if err := o.decode(d, &p); err != nil {
		return err
	}
	row, ports, err := objects.Pod(d, &p, o.conversion())
	if err != nil {
		return err
	}
	if len(ports) > 0 {
		c.ports[row.Key()] = ports
	}
	if o.Offline {
		c.noteOwner(ref{"Pod", p.Namespace, p.Name}, p.OwnerReferences)
	}
	c.pods = append(c.pods, row)
	return c.note(d, "Pod/"+row.Key())
}

func (c *contents) addNamespace(d k8s.Document) error {
	var n corev1.Namespace
	if err := d.Decode(&n); err != nil {
		return err
	}
	row, err := objects.Namespace(d, &n)
	if err != nil {
		return err
	}
	c.namespaces = append(c.namespaces, row)
	return c.note(d, "Namespace/"+n.Name)
}

func (c *contents) addNode(d k8s.Document, o Options) error {
	var n corev1.Node
	if err := o.decode(d, &n); err != nil {
		return err
	}
	row, tolerated, err := objects.Node(d, &n, o.conversion())
	if err != nil {
		return err
	}
	c.nodes = append(c.nodes, row)
	return c.noteTolerated(d, "Node/"+n.Name, tolerated)
}

func (c *contents) addService(d k8s.Document, o Options) error {
	var v corev1.Service
	if err := o.decode(d, &v); err != nil {
		return err
	}
	row, tolerated, err := objects.Service(d, &v)
	if err != nil {
		return err
	}
	c.services = append(c.services, row)
	if global, _ := meshapi.Sharing(v.Annotations); global && row.ExternalName == "" {
		c.leaveOut(LeftOut{Document: d, Harmless: true}, o) // the row lacks the annotations
	}
	return c.noteTolerated(d, serviceID(row), tolerated)
}

func (c *contents) addSlice(d k8s.Document, o Options) error {
	var v discoveryv1.EndpointSlice
	if err := o.decode(d, &v); err != nil {
		return err
	}
	row, tolerated, err := objects.Slice(d, &v)
	if err != nil {
		return err
	}
	c.slices = append(c.slices, row)
	return c.noteTolerated(d, sliceID(row), tolerated)
}

func (c *contents) addGroup(d k8s.Document) error {
	g, err := d.CIDRGroup()
	if err != nil {
		return err
	}
	c.groups = append(c.groups, g)
	return c.note(d, groupID(g))
}

// noteTolerated is note for an object with a tolerated mistake, which may be nil.
func (c *contents) noteTolerated(d k8s.Document, id string, mistake *source.Problem) error {
	if mistake != nil {
		c.tolerated[id] = *mistake
	}
	return c.note(d, id)
}

func groupID(g *workload.CIDRGroup) string     { return api.KindCIDRGroup + "/" + g.Name }
func serviceID(s *workload.Service) string     { return k8s.KindService + "/" + s.Namespace + "/" + s.Name }
func sliceID(s *workload.EndpointSlice) string { return "EndpointSlice/" + s.Namespace + "/" + s.Name }
func serviceKey(ns, name string) string        { return ns + "/" + name }
