# The backend of west stands by for near, where it loses its hostname, and is preferred for far.
apiVersion: v1
kind: Service
metadata:
  name: near
  annotations: {service.cilium.io/global: "true", service.cilium.io/affinity: local}
spec: {ports: [{name: http, port: 80}], sessionAffinity: ClientIP, publishNotReadyAddresses: true}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: near, labels: {kubernetes.io/service-name: near}}
addressType: IPv4
ports: [{name: http, port: 8080}]
endpoints:
- addresses: [10.77.1.3]
  hostname: api-0
  nodeName: n1
  conditions: {ready: true, serving: true, terminating: false}
  targetRef: {kind: Pod, namespace: default, name: api}
---
apiVersion: v1
kind: Service
metadata:
  name: far
  annotations: {service.cilium.io/global: "true", service.cilium.io/affinity: remote}
spec: {ports: [{name: http, port: 80}], sessionAffinity: ClientIP}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: far, labels: {kubernetes.io/service-name: far}}
addressType: IPv4
ports: [{name: http, port: 8080}]
endpoints:
- addresses: [10.77.1.3]
  nodeName: n1
  conditions: {ready: true, serving: true, terminating: false}
  targetRef: {kind: Pod, namespace: default, name: api}
---
apiVersion: multicluster.x-k8s.io/v1beta1
kind: ServiceExport
metadata: {name: near}
spec: {exportedLabels: {team: green}, exportedAnnotations: {note: shared}}
---
apiVersion: v1
kind: Service
metadata:
  name: outside
  annotations: {service.cilium.io/global: "true"}
spec: {ports: [{name: dns, port: 53, protocol: UDP}]}
