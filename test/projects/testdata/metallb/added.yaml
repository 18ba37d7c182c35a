# Not in the original: a policy and a client, in the form of "kubectl get -o yaml".
apiVersion: v1
items:
- apiVersion: apps/v1
  kind: Deployment
  metadata:
    name: scraper
    namespace: metallb-system
    generation: 3
    resourceVersion: "8812"
  spec:
    selector:
      matchLabels:
        app: scraper
    template:
      metadata:
        creationTimestamp: null
        labels:
          app: scraper
      spec:
        containers:
        - name: main
          image: example.org/app:1.4
  status:
    readyReplicas: 1
- apiVersion: networking.k8s.io/v1
  kind: NetworkPolicy
  metadata:
    name: controller
    namespace: metallb-system
  spec:
    podSelector:
      matchLabels:
        app: controller
    policyTypes:
    - Ingress
    ingress:
    - from:
      - podSelector:
          matchLabels:
            app: scraper
      ports:
      - port: monitoring
        protocol: TCP
    - from:
      - podSelector:
          matchLabels:
            app: speaker
      ports:
      - port: webhook
        protocol: TCP
  status: {}
kind: List
metadata:
  resourceVersion: ""
