apiVersion: apps/v1
kind: DaemonSet
metadata: {name: weir, namespace: kube-system}
spec: {template: {metadata: {labels: {app.kubernetes.io/name: weir}}, spec: {hostNetwork: true}}}
