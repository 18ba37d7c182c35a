apiVersion: cilium.io/v2
kind: CiliumClusterwideNetworkPolicy
metadata:
  name: suggested-web.all-purpose-preview
spec:
  endpointSelector:
    matchLabels:
      app: web
      k8s:io.cilium.k8s.namespace.labels.purpose: preview
  ingress:
    # all-purpose-preview/job, seen on 1 day
    - fromEndpoints:
        - matchLabels:
            app: job
            k8s:io.cilium.k8s.namespace.labels.purpose: preview
      toPorts:
        - ports:
            - port: "80"
              protocol: TCP
