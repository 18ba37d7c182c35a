apiVersion: v1
kind: Service
metadata:
  name: near
  annotations: {service.cilium.io/global: "true"}
spec: {ports: [{name: http, port: 80}], sessionAffinity: ClientIP, publishNotReadyAddresses: true}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: near, labels: {kubernetes.io/service-name: near}}
addressType: IPv4
ports: [{name: http, port: 8080}]
endpoints:
- addresses: [10.78.1.3]
  hostname: api-0
  nodeName: n2
  conditions: {ready: true, serving: true, terminating: false}
  targetRef: {kind: Pod, namespace: default, name: api}
---
apiVersion: v1
kind: Service
metadata:
  name: far
  annotations: {service.cilium.io/global: "true"}
spec: {ports: [{name: http, port: 80}], sessionAffinity: ClientIP}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: far, labels: {kubernetes.io/service-name: far}}
addressType: IPv4
ports: [{name: http, port: 8080}]
endpoints:
- addresses: [10.78.1.3]
  nodeName: n2
  conditions: {ready: true, serving: true, terminating: false}
  targetRef: {kind: Pod, namespace: default, name: api}
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: near}
spec: {exportedLabels: {team: green}, exportedAnnotations: {note: shared}}
---
# East refuses this node, which is outside the ranges of the join.
apiVersion: v1
kind: Node
metadata: {name: stray}
spec: {podCIDRs: [10.99.1.0/24]}
status: {addresses: [{type: InternalIP, address: 192.0.2.9}]}
---
apiVersion: v1
kind: Service
metadata:
  name: outside
  annotations: {service.cilium.io/global: "true"}
spec: {ports: [{name: dns, port: 53, protocol: UDP}]}
---
# East doubts this backend, which is outside the pod network and has no TCP port.
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: outside, labels: {kubernetes.io/service-name: outside}}
addressType: IPv4
ports: [{name: dns, port: 53, protocol: UDP}]
endpoints:
- addresses: [198.19.0.2]
  conditions: {ready: true, serving: true, terminating: false}
