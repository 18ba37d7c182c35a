apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata:
  name: suggested-web
  namespace: shop
spec:
  endpointSelector:
    matchLabels:
      app: web
  ingress:
    # shop/job, seen on 1 day
    - fromEndpoints:
        - matchLabels:
            app: job
      toPorts:
        - ports:
            - port: "80"
              protocol: TCP
  egress:
    # data/db, seen on 1 day
    - toEndpoints:
        - matchLabels:
            app: db
            k8s:io.kubernetes.pod.namespace: data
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
