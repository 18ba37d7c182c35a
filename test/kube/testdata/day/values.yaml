# The test sets these.
stage: servers # only the workloads of this stage are rendered
rate: 500      # short connections a second from node1
debian: ""     # the folder of the unpacked packages
chained: false # true: Weir comes later, with the kinds of cilium.io, and misses the first lookups

# Each workload is a Deployment. Policies select it by its role. It runs either flows (workloads/traffic/kinds.go) or
# the script ROLE.sh of templates/files.yaml. The flows of hook run in its postStart hook.
workloads:
- {stage: servers, name: coredns, role: dns, node: node1, namespace: kube-system, ready: {httpGet: {port: 8181, path: /ready}}}
- {stage: servers, name: db, role: db, node: node1, cpu: 200m, ready: {tcpSocket: {port: 5432}}}
- {stage: servers, name: web1, role: web, node: node1, ready: {httpGet: {port: 8000}}}
- {stage: servers, name: web2, role: web, node: node2, ready: {httpGet: {port: 8000}}}
- {stage: servers, name: echo1, role: echo, node: node1, flows: [serve datagrams 7000]}
- {stage: servers, name: echo2, role: echo, node: node2, flows: [serve datagrams 7000]}

- {stage: gateway, name: gateway, role: gateway, node: node1, ready: {tcpSocket: {port: 8000}}}

- {stage: idle, name: pool, role: client, node: node1, flows: [pool db 20]}
- {stage: idle, name: listener, role: client, node: node1, flows: [listen db 5]}

- {stage: clients, name: load, role: client, node: node1, cpu: 400m, flows: ["http web {{ div .Values.rate 2 }}", "http web1 {{ div .Values.rate 2 }}"]}
- {stage: clients, name: client1, role: client, node: node1, flows: [udp echo1 10, udp echo2 10, session db 5, dns db 2]}
- {stage: clients, name: client2, role: client, node: node2, flows: [udp echo1 10, udp echo2 10, session db 5, dns db 2, http web1 10]}
- {stage: clients, name: stranger1, role: stranger, node: node1, flows: [denied-udp echo1 20, denied-udp echo2 20, denied-tcp db 5]}
- {stage: clients, name: stranger2, role: stranger, node: node2, flows: [denied-udp echo1 20, denied-udp echo2 20, denied-tcp db 5]}
- {stage: clients, name: confined, role: confined, node: node2, flows: [denied-udp echo1 20, denied-udp echo2 20]}
- {stage: clients, name: partner1, role: partner, node: node1, flows: &proxied [http gateway 5, keep-alive gateway 5, denied-http gateway 2,
    tls secure.example.test 2, denied-tls secure.example.test 2, "dns {{ if .Values.chained }}secure.example.test{{ else }}db{{ end }} 2"]}
- {stage: clients, name: partner2, role: partner, node: node2, flows: *proxied}

- {stage: node3, name: web3, role: web, node: node3, ready: {httpGet: {port: 8000}}}
- {stage: node3, name: client3, role: client, node: node3, flows: [udp echo1 10, udp echo2 10, session db 5, http web 10]}
- {stage: node3, name: stranger3, role: stranger, node: node3, flows: [denied-udp echo1 20, denied-tcp db 5]}

- {stage: api, name: caller1, role: controller, node: node1, flows: [api 10.96.0.1 2]}
- {stage: api, name: caller2, role: controller, node: node2, flows: [api 10.96.0.1 2]}
- {stage: watch, name: watcher-of-release, role: controller, node: node2, flows: [watch 10.96.0.1 1]}
- {stage: second-watch, name: watcher-of-tree, role: controller, node: node2, flows: [watch 10.96.0.1 1]}

- {stage: hook, name: hooked, role: client, node: node2, hook: [login db 1], flows: [session db 5]}

# Each Service has count ports from port on. If one has a backend on node2, add it to servedByNode2 in the test.
services:
- {name: kube-dns, namespace: kube-system, selector: {role: dns}, port: 53, protocol: UDP, clusterIP: 10.96.0.10}
- {name: db, selector: {role: db}, port: 5432}
- {name: web, selector: {role: web}, port: 8000, count: 50}
- {name: web1, selector: {app: web1}, port: 8000, count: 50}
- {name: gateway, selector: {role: gateway}, port: 8000, count: 50}
- {name: echo1, selector: {app: echo1}, port: 7000, protocol: UDP}
- {name: echo2, selector: {app: echo2}, port: 7000, protocol: UDP}

# The rules of each role, on top of default deny and DNS. Only ingress rules stop a stranger, and only its lack of
# egress rules stops a confined pod.
policies:
  db: {ingress: [{from: [{podSelector: {matchLabels: {role: client}}}], ports: [{port: 5432}]}]}
  web: {ingress: [{from: [{podSelector: {matchLabels: {role: client}}}], ports: [{port: 8000, endPort: 8049}]}]}
  echo: {ingress: [{from: [{podSelector: {matchExpressions: [{key: role, operator: In, values: [client, confined]}]}}]}]}
  client: {egress: [{to: [{podSelector: {matchExpressions: [{key: role, operator: In, values: [db, web, echo]}]}}]}]}
  stranger: {egress: [{}]}
  controller: {egress: [{ports: [{port: 6443}]}]}
