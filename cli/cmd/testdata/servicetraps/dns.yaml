apiVersion: apps/v1
kind: DaemonSet
metadata: {name: cache, namespace: kube-system}
spec: {template: {spec: {hostNetwork: true, containers: [{name: cache, args: [-localip, 169.254.20.10]}]}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: coredns, namespace: kube-system, labels: {k8s-app: kube-dns}}}
---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: dns}
spec:
  endpointSelector: {}
  egress:
    - toEndpoints: [{matchLabels: {io.kubernetes.pod.namespace: kube-system, k8s-app: kube-dns}}] # want WL307
---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: no-host}
spec:
  endpointSelector: {matchLabels: {app: gateway}}
  enableDefaultDeny: {egress: false}
  egressDeny:
    - toEntities: [host] # want WL310
