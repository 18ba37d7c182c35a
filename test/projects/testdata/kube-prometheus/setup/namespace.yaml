# Modelled on github.com/prometheus-operator/kube-prometheus. It has typed lists whose kind follows the items, a
# DaemonSet in the host network, and policies for pods that only an operator creates.

apiVersion: v1
kind: Namespace
metadata:
  name: monitoring
