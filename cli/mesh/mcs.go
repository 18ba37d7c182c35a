package mesh

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	mcscrd "sigs.k8s.io/mcs-api/config/crd"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/pkg/mesh/servicemark"
)

const (
	mcsGroup   = "multicluster.x-k8s.io"
	mcsVersion = mcsGroup + "/v1beta1"
)

// importKinds are those of the objects for ServiceImports.
var importKinds = []collection{
	{"/apis/" + mcsVersion, "serviceimports"},
	{"/api/v1", "services"},
	{"/apis/discovery.k8s.io/v1", "endpointslices"},
}

// MCSObjects turn on the Multi-Cluster Services API in a cluster that has Weir in a namespace. They are no part of
// a join, because they let the operator write Services, and because another controller may serve that API.
func MCSObjects(namespace string) ([]Object, error) {
	if len(validation.IsDNS1123Label(namespace)) > 0 {
		return nil, fmt.Errorf("%q is no name of a namespace; give the one in which Weir runs", namespace)
	}

	var objects []Object
	for _, text := range [][]byte{mcscrd.ServiceExportCRD, mcscrd.ServiceImportCRD} {
		var crd Object
		if err := yaml.Unmarshal(text, &crd.Object); err != nil {
			panic(err) // the text is a part of the program
		}
		objects = append(objects, crd)
	}

	operator := mcsOperatorRole()
	dns := clusterRole("weir-mcs-coredns", []rbacv1.PolicyRule{rule(mcsGroup, "serviceimports", "list", "watch")})

	return append(objects,
		operator, binding(operator.GetName(), operator, namespace, operatorAccount),
		dns, binding(dns.GetName(), dns, "kube-system", "coredns")), nil
}

func rule(group, resource string, verbs ...string) rbacv1.PolicyRule {
	return rbacv1.PolicyRule{APIGroups: []string{group}, Resources: []string{resource}, Verbs: verbs}
}

// mcsOperatorRole suffices without the rights of a mesh, which go with the last peer.
func mcsOperatorRole() Object {
	write := []string{"list", "watch", "create", "update", "delete"}
	return clusterRole("weir-mcs-operator", []rbacv1.PolicyRule{
		rule("", "namespaces", "list", "watch"),
		rule("", "services", write...),
		rule("discovery.k8s.io", "endpointslices", write...),
		rule(mcsGroup, "serviceexports", "list", "watch"),
		rule(mcsGroup, "serviceexports/status", "patch"),
		rule(mcsGroup, "serviceimports", write...),
		rule(mcsGroup, "serviceimports/status", "patch"),
	})
}

// deletePeersImports deletes the imports that this cluster does not export itself. Kubernetes could not collect
// them after the CRD of their owners has gone.
func deletePeersImports(ctx context.Context, api *kubeclient.Client) error {
	isExport := func(owner metav1.OwnerReference) bool { return owner.Kind == "ServiceExport" }
	anyStays := false
	for _, k := range importKinds {
		all, err := kubeclient.ListAs[metav1.PartialObjectMetadata](ctx, api, path.Join(k.root, k.resource), servicemark.Label)
		if err != nil {
			return fmt.Errorf("list the %s: %w", k.resource, err)
		}

		for _, o := range all {
			if slices.ContainsFunc(o.OwnerReferences, isExport) {
				anyStays = true
			} else if err := api.Delete(ctx, path.Join(k.root, "namespaces", o.Namespace, k.resource, o.Name), ""); err != nil {
				return fmt.Errorf("delete the %s: %w", k.resource, err)
			}
		}
	}
	if !anyStays {
		return nil
	}

	// The role of 0.5.0 relies on the rights of the mesh.
	role := mcsOperatorRole()
	return api.Apply(ctx, role.path(), role.Object)
}

// Export is a ServiceExport.
type Export struct {
	metav1.ObjectMeta `json:"metadata"`
}

// Key is namespace/name.
func (e Export) Key() string { return e.Namespace + "/" + e.Name }

// IsOlderThan reports whether the export wins a conflict with another.
func (e Export) IsOlderThan(other Export) bool {
	return cmp.Or(e.CreationTimestamp.Compare(other.CreationTimestamp.Time), cmp.Compare(e.UID, other.UID)) < 0
}

// Exports returns none if the cluster lacks the kind.
func Exports(ctx context.Context, api *kubeclient.Client) ([]Export, error) {
	if served, err := api.Serves(ctx, mcsVersion, "serviceexports"); !served {
		return nil, err
	}
	return kubeclient.ListAs[Export](ctx, api, "/apis/"+mcsVersion+"/serviceexports", "")
}
