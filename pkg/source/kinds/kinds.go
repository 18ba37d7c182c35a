package kinds

import (
	"path"
	"slices"

	"github.com/weirnet/weir/pkg/egress"
)

// The names of the kinds that are no policies.
const (
	Namespace     = "Namespace"
	Node          = "Node"
	Pod           = "Pod"
	Service       = "Service"
	EndpointSlice = "EndpointSlice"
	CIDRGroup     = "CiliumCIDRGroup"
)

// The API groups of policies.
const (
	NetworkingGroup = "networking.k8s.io"
	CiliumGroup     = "cilium.io"
	PolicyGroup     = "policy.networking.k8s.io"
)

// Kind says where an API server has the objects of a kind.
type Kind struct {
	Name, Group, Resource string
	Versions              []string // the first one that the server has is read
	Namespaced            bool
	// Stored kinds are the policies and their groups. They are decoded strictly, and their last
	// good versions are kept on disk.
	Stored    bool
	HasStatus bool // the operator writes conditions into it
}

// All must not be changed.
var All = []Kind{
	{Name: Namespace, Resource: "namespaces", Versions: []string{"v1"}},
	{Name: Node, Resource: "nodes", Versions: []string{"v1"}},
	{Name: Pod, Resource: "pods", Versions: []string{"v1"}, Namespaced: true},
	{Name: Service, Resource: "services", Versions: []string{"v1"}, Namespaced: true},
	{Name: EndpointSlice, Group: "discovery.k8s.io", Resource: "endpointslices", Versions: []string{"v1"}, Namespaced: true},
	{Name: "NetworkPolicy", Group: NetworkingGroup, Resource: "networkpolicies", Versions: []string{"v1"}, Namespaced: true, Stored: true},
	{Name: "CiliumNetworkPolicy", Group: CiliumGroup, Resource: "ciliumnetworkpolicies", Versions: []string{"v2"}, Namespaced: true, Stored: true, HasStatus: true},
	{Name: "CiliumClusterwideNetworkPolicy", Group: CiliumGroup, Resource: "ciliumclusterwidenetworkpolicies", Versions: []string{"v2"}, Stored: true, HasStatus: true},
	{Name: CIDRGroup, Group: CiliumGroup, Resource: "ciliumcidrgroups", Versions: []string{"v2", "v2alpha1"}, Stored: true, HasStatus: true},
	{Name: "ClusterNetworkPolicy", Group: PolicyGroup, Resource: "clusternetworkpolicies", Versions: []string{"v1beta1", "v1alpha2"}, Stored: true, HasStatus: true},
	{Name: "AdminNetworkPolicy", Group: PolicyGroup, Resource: "adminnetworkpolicies", Versions: []string{"v1alpha1"}, Stored: true, HasStatus: true},
	{Name: "BaselineAdminNetworkPolicy", Group: PolicyGroup, Resource: "baselineadminnetworkpolicies", Versions: []string{"v1alpha1"}, Stored: true, HasStatus: true},
}

// EgressGateway is not among All, because it is read only where that feature is on.
var EgressGateway = Kind{Name: egress.Kind, Group: CiliumGroup, Resource: "ciliumegressgatewaypolicies", Versions: []string{"v2"}, Stored: true}

// Named returns the zero Kind for an unknown name.
func Named(name string) Kind {
	if name == EgressGateway.Name {
		return EgressGateway
	}
	if i := slices.IndexFunc(All, func(k Kind) bool { return k.Name == name }); i >= 0 {
		return All[i]
	}
	return Kind{}
}

// IsPolicy reports whether the kind has rules.
func (k Kind) IsPolicy() bool { return k.Stored && k.Name != CIDRGroup }

// APIVersion returns the field apiVersion of an object in a version.
func (k Kind) APIVersion(version string) string { return path.Join(k.Group, version) }

// GroupPath returns the path of the kind's group in a version, such as /api/v1.
func (k Kind) GroupPath(version string) string {
	if k.Group == "" {
		return "/api/" + version
	}
	return "/apis/" + k.APIVersion(version)
}

// Path returns the path of all objects of the kind.
func (k Kind) Path(version string) string { return k.GroupPath(version) + "/" + k.Resource }
