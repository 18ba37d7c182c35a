apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: weirpeernodes.weir.net
  labels: {weir.net/schema: "1"}
spec:
  group: weir.net
  scope: Cluster
  names: {plural: weirpeernodes, singular: weirpeernode, kind: WeirPeerNode, shortNames: [wpn], categories: [weir]}
  versions:
  - name: v1alpha1
    served: true
    storage: true
    additionalPrinterColumns:
    - {name: Peer, type: string, jsonPath: .spec.peer}
    - {name: Addresses, type: string, jsonPath: .spec.addresses}
    - {name: PodCIDRs, type: string, jsonPath: .spec.podCIDRs}
    - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
    schema:
      openAPIV3Schema:
        description: WeirPeerNode is the copy of a peer's node. It is written by weir-operator.
        type: object
        required: [spec]
        properties:
          apiVersion: {type: string}
          kind: {type: string}
          metadata: {type: object}
          spec:
            type: object
            required: [peer, node, addresses]
            properties:
              peer: {type: string, description: The name of the WeirPeer.}
              node: {type: string, description: The name of the Node in the peer.}
              addresses: {type: array, minItems: 1, items: {type: string}}
              external: {type: array, items: {type: string}}
              podCIDRs: {type: array, items: {type: string}}
              encryption: {type: string, description: The record of the node's public keys.}
              silent: {type: boolean, description: The Node's condition Ready is Unknown.}
