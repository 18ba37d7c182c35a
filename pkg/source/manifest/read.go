package manifest

import (
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload"
)

// Contents is what one file holds.
type Contents struct {
	Pods       []*workload.Pod
	Namespaces []*workload.Namespace
	Nodes      []*workload.Node
	Policies   map[string]*objects.Policy      // by resource id
	Ports      map[string][]workload.NamedPort // every container port by pod key, also ports without a name
	Groups     []*workload.CIDRGroup
	Services   []*workload.Service // without addresses
	Slices     []*workload.EndpointSlice
	Ingresses  []*workload.Ingress
	Tolerated  map[string]source.Problem // by object id; see Tolerate
	Lines      map[string]int            // by object id
	Order      []string                  // object ids as they stand
	Skipped    Skips
}

// NewContents returns those of an empty file.
func NewContents() *Contents {
	return &Contents{Policies: map[string]*objects.Policy{}, Ports: map[string][]workload.NamedPort{}, Lines: map[string]int{}, Tolerated: map[string]source.Problem{}}
}

// Parse reads a file's text. If there is an error, nothing of the file counts.
func Parse(text []byte, file string, o objects.Options) (*Contents, error) {
	c := NewContents()
	if err := c.Read(text, file, o); err != nil {
		return nil, err
	}
	return c, nil
}

// Read adds the valid objects of a text, and returns the errors of the others.
func (c *Contents) Read(text []byte, file string, o objects.Options) error {
	var errs []error
	err := k8s.EachDocument(text, file, func(d k8s.Document) {
		if err := c.Add(d, o); err != nil && !c.addClosedGateway(d, o, err) {
			errs = append(errs, err)
		}
	})
	return errors.Join(append([]error{err}, errs...)...)
}

// Add adds an object as an agent reads it. It skips or refuses the kinds that an agent does not support.
func (c *Contents) Add(d k8s.Document, o objects.Options) error {
	if d.IsTest() {
		return nil
	}
	if IsGateway(d) && !o.EgressGateway {
		c.Skip(d, true)
		return nil
	}
	if _, err := c.AddSupported(d, o, false); !errors.Is(err, ErrOtherKind) {
		return err
	}

	harmless := IsHarmless(d)
	if !harmless {
		if err := Refusal(d, "move it to another folder"); err != nil {
			return err
		}
	}
	c.Skip(d, !harmless)
	return nil
}

// ErrOtherKind says that AddSupported does not take the kind of an object.
var ErrOtherKind = errors.New("the kind is not supported")

// AddSupported adds a policy, or an object that policies depend on. live says that it comes from a cluster.
//
// For callers that need more than the rows, it returns a policy as k8s.Object, and a valid Pod or Service as a
// pointer to its type of Kubernetes. These may come with an error, for example if the file has their name twice.
func (c *Contents) AddSupported(d k8s.Document, o objects.Options, live bool) (decoded any, err error) {
	switch {
	case isIngress(d):
		c.addIngress(d)
		return nil, nil
	case d.IsPolicy():
		return c.addPolicy(d, o)
	case d.Kind == api.KindCIDRGroup:
		return nil, c.addGroup(d)
	case d.APIVersion == "discovery.k8s.io/v1" && d.Kind == "EndpointSlice":
		return nil, c.addSlice(d, live)
	case d.APIVersion != "v1":
	case d.Kind == "Pod":
		return c.addPod(d, o, live)
	case d.Kind == "Namespace":
		return nil, c.addNamespace(d)
	case d.Kind == "Node":
		return nil, c.addNode(d, o, live)
	case d.Kind == k8s.KindService:
		return c.addService(d, live)
	}
	return nil, ErrOtherKind
}

// Note records an object's id, and refuses an id that the file has already.
func (c *Contents) Note(d k8s.Document, id string) error {
	if line, twice := c.Lines[id]; twice {
		return objects.Mistake(d, "metadata.name", fmt.Sprintf("is also the name of the object in line %d", line), "rename one of them")
	}
	c.Lines[id] = d.Line
	c.Order = append(c.Order, id)
	return nil
}

func (c *Contents) addPolicy(d k8s.Document, o objects.Options) (any, error) {
	obj, err := d.Policy()
	if err != nil {
		return nil, err
	}
	p, err := objects.Translate(obj, nil, o)
	if err != nil {
		return obj, err
	}
	if err := c.Note(d, obj.ID()); err != nil {
		return obj, err
	}
	c.Policies[obj.ID()] = p
	return obj, nil
}

// decode reads a workload. One of a cluster counts as it does for the agents there.
func decode(d k8s.Document, object runtime.Object, live bool) error {
	err := d.Decode(object)
	if err == nil && live {
		objects.Normalize(object)
	}
	return err
}

func (c *Contents) addPod(d k8s.Document, o objects.Options, live bool) (any, error) {
	var p corev1.Pod
	if err := decode(d, &p, live); err != nil {
		return nil, err
	}
	row, ports, err := objects.Pod(d, &p, o)
	if err != nil {
		return nil, err
	}
	if len(ports) > 0 {
		c.Ports[row.Key()] = ports
	}
	c.Pods = append(c.Pods, row)
	return &p, c.Note(d, "Pod/"+row.Key())
}

func (c *Contents) addNamespace(d k8s.Document) error {
	var n corev1.Namespace
	if err := d.Decode(&n); err != nil {
		return err
	}
	row, err := objects.Namespace(d, &n)
	if err != nil {
		return err
	}
	c.Namespaces = append(c.Namespaces, row)
	return c.Note(d, "Namespace/"+n.Name)
}

func (c *Contents) addNode(d k8s.Document, o objects.Options, live bool) error {
	var n corev1.Node
	if err := decode(d, &n, live); err != nil {
		return err
	}
	row, tolerated, err := objects.Node(d, &n, o)
	if err != nil {
		return err
	}
	c.Nodes = append(c.Nodes, row)
	return c.noteTolerated(d, "Node/"+n.Name, tolerated)
}

func (c *Contents) addService(d k8s.Document, live bool) (any, error) {
	var v corev1.Service
	if err := decode(d, &v, live); err != nil {
		return nil, err
	}
	row, tolerated, err := objects.Service(d, &v)
	if err != nil {
		return nil, err
	}
	c.Services = append(c.Services, row)
	return &v, c.noteTolerated(d, ServiceID(row), tolerated)
}

func (c *Contents) addSlice(d k8s.Document, live bool) error {
	var v discoveryv1.EndpointSlice
	if err := decode(d, &v, live); err != nil {
		return err
	}
	row, tolerated, err := objects.Slice(d, &v)
	if err != nil {
		return err
	}
	c.Slices = append(c.Slices, row)
	return c.noteTolerated(d, SliceID(row), tolerated)
}

func (c *Contents) addGroup(d k8s.Document) error {
	g, err := d.CIDRGroup()
	if err != nil {
		return err
	}
	c.Groups = append(c.Groups, g)
	return c.Note(d, GroupID(g))
}

// noteTolerated is Note for an object with a tolerated mistake, which may be nil.
func (c *Contents) noteTolerated(d k8s.Document, id string, mistake *source.Problem) error {
	if mistake != nil {
		c.Tolerated[id] = *mistake
	}
	return c.Note(d, id)
}

// The ids of objects, as in Contents.Order.

func GroupID(g *workload.CIDRGroup) string     { return api.KindCIDRGroup + "/" + g.Name }
func ServiceID(s *workload.Service) string     { return k8s.KindService + "/" + s.Namespace + "/" + s.Name }
func SliceID(s *workload.EndpointSlice) string { return "EndpointSlice/" + s.Namespace + "/" + s.Name }
func IngressID(i *workload.Ingress) string     { return "Ingress/" + i.Namespace + "/" + i.Name }
