apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: weirpeers.weir.net
  labels: {weir.net/schema: "1"}
spec:
  group: weir.net
  scope: Cluster
  names: {plural: weirpeers, singular: weirpeer, kind: WeirPeer, shortNames: [wpeer], categories: [weir]}
  versions:
  - name: v1alpha1
    served: true
    storage: true
    subresources: {status: {}}
    additionalPrinterColumns:
    - {name: State, type: string, jsonPath: .status.state}
    - {name: Contact, type: date, jsonPath: .status.lastContact}
    - {name: Known as, type: string, jsonPath: .status.knownAs}
    - {name: Probe, type: string, jsonPath: .status.probe.state}
    - {name: Nodes, type: integer, jsonPath: .status.nodes}
    - {name: Pods, type: integer, jsonPath: .status.pods}
    - {name: Refused, type: integer, jsonPath: .status.refusedCount}
    - {name: Problem, type: string, jsonPath: .status.problem}
    schema:
      openAPIV3Schema:
        description: WeirPeer joins another cluster to this one. Policies know that cluster by the object's name.
        type: object
        required: [spec]
        x-kubernetes-validations:
        - rule: self.metadata.name.matches('^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$')
          message: the name of a peer has at most 63 lower-case letters, digits and dashes
        - rule: self.metadata.name != 'default'
          message: default is the name of each cluster without the setting cluster-name; give the peer another name
        properties:
          apiVersion: {type: string}
          kind: {type: string}
          metadata: {type: object}
          spec:
            type: object
            required: [servers, secret, podCIDRs, nodeCIDRs]
            properties:
              servers:
                description: The URLs of the peer's API servers. The operator uses one at a time.
                type: array
                minItems: 1
                maxItems: 16
                items:
                  type: string
                  maxLength: 512
                  x-kubernetes-validations:
                  - rule: self.matches('^https://[^/@,?# ]+(/[^,?# ]*)?$')
                    message: give a URL such as https://192.0.2.1:6443
              secret:
                description: A Secret in the operator's namespace, with the keys token and ca.crt.
                type: string
                maxLength: 253
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
              podCIDRs:
                description: The ranges of the peer's pods. Pods outside them are refused.
                type: array
                minItems: 1
                maxItems: 256
                items:
                  type: string
                  maxLength: 43
                  x-kubernetes-validations:
                  - rule: isCIDR(self) && cidr(self) == cidr(self).masked() && cidr(self).prefixLength() > 0
                    message: give a prefix without host bits, such as 10.2.0.0/16
              nodeCIDRs:
                description: The ranges of the peer's nodes. Nodes outside them are refused.
                type: array
                minItems: 1
                maxItems: 256
                items:
                  type: string
                  maxLength: 43
                  x-kubernetes-validations:
                  - rule: isCIDR(self) && cidr(self) == cidr(self).masked() && cidr(self).prefixLength() > 0
                    message: give a prefix without host bits, such as 192.0.2.0/24
              expireAfter:
                description: The time without contact after which the peer's pods become unknown. By default they never do.
                type: string
                maxLength: 32
                x-kubernetes-validations:
                - rule: duration(self) >= duration('30s')
                  message: give a duration of at least 30s, such as 15m
          status:
            description: Written by weir-operator.
            type: object
            properties:
              observedGeneration: {type: integer, format: int64}
              state: {type: string, description: "Connecting, Connected, Stale, Expired or Refused."}
              problem: {type: string, description: Why the copies are not up to date.}
              lastContact: {type: string, format: date-time, description: When the peer was last read.}
              knownAs: {type: string, description: The peer's name for this cluster. Empty if the peer does not import it.}
              nodes: {type: integer}
              pods: {type: integer}
              labelSets: {type: integer}
              refusedCount: {type: integer}
              refused:
                description: The first objects of the peer that are not copied.
                type: array
                items:
                  type: object
                  properties:
                    kind: {type: string}
                    name: {type: string}
                    reason: {type: string}
              refusedByPeer:
                description: The first nodes of this cluster that the peer refuses.
                type: array
                items:
                  type: object
                  properties:
                    kind: {type: string}
                    name: {type: string}
                    reason: {type: string}
              probe:
                description: The result of probing the peer's nodes on the path of the pods.
                type: object
                properties:
                  state: {type: string, description: "Answering, Silent or Unanswered."}
                  message: {type: string}
                  silentCount: {type: integer}
                  silentNodes:
                    description: The first nodes of the peer that did not answer while others did.
                    type: array
                    items: {type: string}
