package crds

import (
	"context"

	"k8s.io/client-go/dynamic"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
)

// historyCRD is that of copies.Object. It is in no category, because "kubectl get weir" would fetch all
// rows. Raise its number with each change.
const historyCRD = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: weirhistories.weir.net, labels: {` + v1alpha1.SchemaLabel + `: "2"}}
spec:
  group: weir.net
  scope: Cluster
  names: {plural: weirhistories, kind: WeirHistory}
  versions:
  - name: v1alpha1
    served: true
    storage: true
    additionalPrinterColumns:
    - {name: Left, type: date, jsonPath: .spec.left}
    - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
    schema:
      openAPIV3Schema:
        type: object
        description: "See https://weirnet.github.io/weir/flows/#nodes-that-come-and-go"
        required: [spec, copy]
        x-kubernetes-validations:
        - {rule: "size(self.copy.record) <= self.spec.maxBytes", message: the record is larger than spec.maxBytes}
        properties:
          spec:
            type: object
            required: [maxBytes]
            properties:
              maxBytes: {type: integer, description: The room for the record.}
              left: {type: string, format: date-time, description: Since when the node has had no agent.}
              inherited: {type: string, maxLength: 65536, description: "The recent denials of departed nodes, which this node's agent counts."}
          copy:
            type: object
            required: [record]
            properties:
              record: {type: string, maxLength: 1048576, description: A history file in gzip and base64.}
              drained: {type: boolean, description: "The node was about to go, and ran no workload any more."}`

// EnsureHistory does what Ensure does, for WeirHistory.
func EnsureHistory(ctx context.Context, client dynamic.Interface) error {
	return ensureText(ctx, client, "WeirHistory", historyCRD)
}
