# Of the chart ../day, the test takes CoreDNS and the policies.
debian: /tmp
workloads:
- {stage: servers, name: coredns, role: dns, node: node2, namespace: kube-system, ready: {httpGet: {port: 8181, path: /ready}}}
services:
- {name: kube-dns, namespace: kube-system, selector: {role: dns}, port: 53, protocol: UDP, clusterIP: 10.96.0.10}
- {name: gateway, selector: {role: gateway}, port: 8000}
- {name: stored, selector: {role: gateway}, port: 9000}
