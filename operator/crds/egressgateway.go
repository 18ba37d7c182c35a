package crds

import (
	"context"

	"k8s.io/client-go/dynamic"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
)

// egressGatewayCRD prunes nothing, so that a misspelt field is refused. Like Cilium's, it has no
// status. Raise its number with each change.
const egressGatewayCRD = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: ciliumegressgatewaypolicies.cilium.io, labels: {` + v1alpha1.SchemaLabel + `: "1"}}
spec:
  group: cilium.io
  scope: Cluster
  names: {plural: ciliumegressgatewaypolicies, kind: CiliumEgressGatewayPolicy, shortNames: [cegp], categories: [cilium, ciliumpolicy]}
  versions:
  - name: v2
    served: true
    storage: true
    schema:
      openAPIV3Schema:
        type: object
        required: [spec]
        properties:
          spec: {type: object, x-kubernetes-preserve-unknown-fields: true, description: "See https://weirnet.github.io/weir/egress/#fields"}`

// EnsureEgressGateway does what Ensure does, for CiliumEgressGatewayPolicy.
func EnsureEgressGateway(ctx context.Context, client dynamic.Interface) error {
	return ensureText(ctx, client, "CiliumEgressGatewayPolicy", egressGatewayCRD)
}
