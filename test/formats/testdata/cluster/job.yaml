# The API server gets these objects too, because learning looks for its workload there.
apiVersion: v1
kind: Namespace
metadata: {name: shop, labels: {purpose: preview}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: default, namespace: shop}
---
apiVersion: v1
kind: Pod
metadata: {name: job, namespace: shop, labels: {app: job}}
spec: {nodeName: n1, containers: [{name: c, image: job}]}
