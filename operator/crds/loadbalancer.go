package crds

import (
	"context"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/service/lbconfig"
)

// loadBalancerCRD prunes nothing, so that the operator can name an unsupported field. Raise its number with each change.
const loadBalancerCRD = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[1]s.cilium.io, labels: {` + v1alpha1.SchemaLabel + `: "1"}}
spec:
  group: cilium.io
  scope: Cluster
  names: {plural: %[1]s, kind: %[2]s, shortNames: [%[3]s]}
  versions:
  - &v2
    name: v2
    served: true
    storage: true
    subresources: {status: {}}
    schema:
      openAPIV3Schema:
        type: object
        required: [spec]
        properties:
          spec: {type: object, x-kubernetes-preserve-unknown-fields: true, description: "See https://weirnet.github.io/weir/load-balancers/#load-balancer-addresses-with-l2-and-bgp"}
          status: {type: object, x-kubernetes-preserve-unknown-fields: true}
    additionalPrinterColumns:
    - {name: Valid, type: string, jsonPath: '.status.conditions[?(@.type=="Valid")].status'}
    - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
    - {name: Message, type: string, jsonPath: '.status.conditions[?(@.type=="Valid")].message'}
  - {<<: *v2, name: v2alpha1, storage: false}`

var shortNames = map[string]string{
	"CiliumLoadBalancerIPPool":   "ippools, ippool, lbippools, lbippool",
	"CiliumL2AnnouncementPolicy": "l2announcement",
	"CiliumBGPClusterConfig":     "cbgpcluster",
	"CiliumBGPPeerConfig":        "cbgppeer",
	"CiliumBGPAdvertisement":     "cbgpadvert",
}

// EnsureLoadBalancer does what Ensure does, for the kinds of address pools and announcements.
func EnsureLoadBalancer(ctx context.Context, client dynamic.Interface) (errs error) {
	for _, kind := range lbconfig.Kinds {
		crd := &unstructured.Unstructured{}
		err := yaml.Unmarshal(fmt.Appendf(nil, loadBalancerCRD, kind.Resource, kind.Name, shortNames[kind.Name]), crd)
		if err == nil {
			err = ensure(ctx, client.Resource(Resource), crd)
		}
		if err != nil {
			errs = errors.Join(errs, fmt.Errorf("install the CRD of %s: %w", kind.Name, err))
		}
	}
	return errs
}
