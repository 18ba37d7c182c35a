package cmd

import (
	"context"
	"errors"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
)

// setOwners makes the Lease and the CRDs of Weir's state dependents of a ClusterRole, so that Kubernetes
// deletes them after an uninstall. The CRDs of pools and policies get no owner: users write their objects.
// Some API servers let it set an owner only if it may also delete the object.
func (o *operator) setOwners(ctx context.Context, client *k8s.Client) error {
	adopt, err := ownedBy(ctx, client, o.ownerRole)
	if err != nil {
		return fmt.Errorf("%w; give --owner-role a ClusterRole that the operator may get", err)
	}

	if o.elect {
		err = adopt("coordination.k8s.io/v1/namespaces/"+o.certificates.Namespace+"/leases", leaseName)
	}
	if o.crds && o.ownKinds {
		for _, resource := range []string{"weirclaims", "weirendpointslices", "weiridentities", "weirnodes"} {
			err = errors.Join(err, adopt(crdPath, resource+"."+v1alpha1.Group))
		}
	}
	return err
}

const crdPath = "apiextensions.k8s.io/v1/customresourcedefinitions"

// ownedBy returns a function that makes an object a dependent of a ClusterRole.
func ownedBy(ctx context.Context, client *k8s.Client, clusterRole string) (adopt func(path, name string) error, err error) {
	const rbac = "rbac.authorization.k8s.io/v1"
	at := func(path string) k8s.Resource[metav1.PartialObjectMetadata] {
		return k8s.At[metav1.PartialObjectMetadata](client, "/apis/"+path)
	}
	role, err := at(rbac+"/clusterroles").Get(ctx, clusterRole)
	if err != nil {
		return nil, err
	}

	owner := metav1.OwnerReference{APIVersion: rbac, Kind: "ClusterRole", Name: role.Name, UID: role.UID}
	return func(path, name string) error {
		object, err := at(path).Get(ctx, name)
		if err == nil && !slices.Contains(object.OwnerReferences, owner) {
			meta := metav1.ObjectMeta{ResourceVersion: object.ResourceVersion, OwnerReferences: append(object.OwnerReferences, owner)}
			_, err = at(path).Patch(ctx, object, "metadata", meta)
		}
		return err
	}, nil
}
