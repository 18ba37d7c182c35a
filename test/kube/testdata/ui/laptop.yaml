# The clients run on node1, and the servers on node2. Both ends deny the call of stranger to web, and only the server that to api.
apiVersion: v1
kind: Pod
metadata: {name: client, labels: {app: client}}
spec:
  nodeName: node1
  terminationGracePeriodSeconds: 1
  containers:
  - {name: c, image: "registry.k8s.io/e2e-test-images/agnhost:2.66.1", command: [/agnhost, porter], env: [{name: SERVE_PORT_80, value: hello}]}
---
apiVersion: v1
kind: Pod
metadata: {name: stranger, labels: {app: stranger}}
spec:
  nodeName: node1
  terminationGracePeriodSeconds: 1
  containers:
  - {name: c, image: "registry.k8s.io/e2e-test-images/agnhost:2.66.1", command: [/agnhost, porter], env: [{name: SERVE_PORT_80, value: hello}]}
---
apiVersion: v1
kind: Pod
metadata: {name: api, labels: {app: api}}
spec:
  nodeName: node2
  terminationGracePeriodSeconds: 1
  containers:
  - {name: c, image: "registry.k8s.io/e2e-test-images/agnhost:2.66.1", command: [/agnhost, porter], env: [{name: SERVE_PORT_80, value: hello}]}
---
apiVersion: v1
kind: Pod
metadata: {name: web, labels: {app: web}}
spec:
  nodeName: node2
  terminationGracePeriodSeconds: 1
  containers:
  - {name: c, image: "registry.k8s.io/e2e-test-images/agnhost:2.66.1", command: [/agnhost, porter], env: [{name: SERVE_PORT_80, value: hello}]}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: stranger}
spec:
  podSelector: {matchLabels: {app: stranger}}
  policyTypes: [Egress]
  egress: [{to: [{podSelector: {matchLabels: {app: api}}}]}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: web}
spec:
  podSelector: {matchLabels: {app: web}}
  ingress: [{from: [{podSelector: {matchLabels: {app: client}}}]}]
---
apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: api}
spec:
  endpointSelector: {matchLabels: {app: api}}
  ingress:
  - fromEndpoints: [{matchLabels: {app: client}}]
    toPorts: [{ports: [{port: "80", protocol: TCP}], rules: {http: [{path: /public}]}}]
