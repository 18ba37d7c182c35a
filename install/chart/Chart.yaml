apiVersion: v2
name: weir
description: Pod networking and network policy with eBPF
version: 0.9.0-dev
appVersion: 0.9.0-dev
kubeVersion: ">=1.30.0-0"
