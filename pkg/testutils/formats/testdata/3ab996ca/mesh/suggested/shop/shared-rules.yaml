apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata:
  name: suggested-shared-rules
  namespace: shop
spec:
  endpointSelector: {}
  enableDefaultDeny:
    egress: false
  egress:
    # the cluster's DNS, recorded or not
    - toEndpoints:
        - matchLabels:
            k8s-app: kube-dns
            k8s:io.kubernetes.pod.namespace: kube-system
      toPorts:
        - ports:
            - port: "53"
              protocol: TCP
            - port: "53"
              protocol: UDP
