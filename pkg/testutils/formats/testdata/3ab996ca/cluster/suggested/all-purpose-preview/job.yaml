apiVersion: cilium.io/v2
kind: CiliumClusterwideNetworkPolicy
metadata:
  name: suggested-job.all-purpose-preview
spec:
  endpointSelector:
    matchLabels:
      app: job
      k8s:io.cilium.k8s.namespace.labels.purpose: preview
  egress:
    # all-purpose-preview/web, seen on 1 day
    - toEndpoints:
        - matchLabels:
            app: web
            k8s:io.cilium.k8s.namespace.labels.purpose: preview
      toPorts:
        - ports:
            - port: "80"
              protocol: TCP
    # 192.0.2.80, seen on 1 day
    - toCIDR:
        - 192.0.2.80/32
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
