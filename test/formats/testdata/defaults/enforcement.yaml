apiVersion: apps/v1
kind: DaemonSet
metadata: {name: weir, namespace: kube-system}
spec:
  selector: {matchLabels: {app: weir}}
  template:
    metadata: {labels: {app: weir}}
    spec: {containers: [{name: agent, image: weir}]}
---
# A Node counts as new if it is not older than this object.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: weir-labelled}
---
apiVersion: v1
kind: Node
metadata: {name: new}
---
apiVersion: v1
kind: Namespace
metadata: {name: enforced, labels: {weir.dev/enforce: "true"}}
---
apiVersion: v1
kind: Namespace
metadata: {name: open, labels: {weir.dev/open: "true"}}
