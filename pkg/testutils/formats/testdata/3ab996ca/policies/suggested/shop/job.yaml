apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata:
  name: suggested-job
  namespace: shop
  annotations:
    weir.dev/ignored-labels: component
spec:
  endpointSelector:
    matchLabels:
      app: job
  ingress:
    # isolates the pods, and allows nothing itself
    - {}
  egress:
    # shop/web, seen on 1 day
    - toEndpoints:
        - matchLabels:
            app: web
      toPorts:
        - ports:
            - port: "80"
              protocol: TCP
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
