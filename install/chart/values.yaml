image:
  repository: localhost/weir # as "make image" names it
  tag: ""                    # empty: the chart's appVersion
  digest: ""                 # sha256:...; it wins over the tag
  pullPolicy: IfNotPresent
  pullSecrets: []            # names of Secrets

# CNI chaining: add Weir to a cluster that keeps its network plugin; see docs/chained.md.
chained:
  enabled: false
  mode: ""              # audit or enforce; empty: audit
  enforceNamespaces: [] # enforced although the mode is audit, like those with the label weir.dev/enforce=true
  uninstallHook: auto   # or never; always: also in "helm template", where applying it uninstalls Weir

# Encryption between nodes: wireguard, migrate or "off"; empty: off. It needs podCIDRs and implies vxlan; see docs/encryption.md.
encryption: ""

# The prefixes of all pods, as in the cluster CIDR of kube-controller-manager, such as [10.244.0.0/16].
podCIDRs: []

# Prefixes that are reserved for cluster IPs. The agents add those of the API server, so change this only if it overlaps
# your pods or load balancers.
serviceCIDRs: [10.96.0.0/12]

# false: the cluster has no kube-proxy, and Weir does its work. Then apiServer.host is required.
kubeProxy: true
apiServer:
  host: "" # empty: the cluster IP of default/kubernetes
  port: 6443
  extraHosts: [] # further API servers with the same port; a program uses one of all, and moves on when it fails

# vxlan: a tunnel between the nodes, on UDP port 8472. native: the network carries the addresses of pods.
# auto: an upgrade keeps the mode, and a new installation gets vxlan.
routing: auto

# Packets from pods to the outside of the cluster get the node's address.
masquerade: true

# The way of packets between pods and the outside. stack: the node's firewall sees them all. shortcut: it judges each new connection,
# and the other packets take a faster way. bypass: like shortcut, but without kube-proxy, TCP to a Service's local backend skips the firewall.
# Roll out stack before you return to a version without this value; see docs/services.md.
outsideTraffic: stack

# Policies with a nodeSelector: "off" refuses them; or audit, or enforce. See docs/host-policy.md.
# Roll out "off" before you return to a version without this value. Otherwise the nodes are locked out until they reboot.
hostPolicy: "off"

# Where the pod prefixes of nodes come from: kubernetes (spec.podCIDRs of the Nodes) or cluster-pool (a WeirPool that you create).
ipam: kubernetes

# How nodes learn each other's pods. crd: the agents publish them in the API server. local: from the status of Pods, which is later.
# etcd: by the etcd in agent.settings.etcd-endpoints, with ca.crt, tls.crt and tls.key of the Secret weir-etcd.
# Not set: an upgrade keeps the store, and a new installation usually gets crd; see docs/kubernetes.md.
# identityStore: crd

# In chained mode, each agent replaces these two defaults by the directories that its containerd uses. Any other value wins.
cni:
  binDir: /opt/cni/bin
  confDir: /etc/cni/net.d
  exclusive: true # rename other configurations to *.weir-off until the uninstall; that of Multus stays if it calls Weir
  portmap: true   # with kubeProxy: serve hostPorts by the plugin portmap, which must be in binDir

agent:
  settings: {} # any of docs/settings.md except the paths, such as {mtu: 1400}; they win over the values above
  nodeSelector: {}
  tolerations: [{operator: Exists}]
  maxUnavailable: 1 # nodes that are updated at the same time
  healthPort: 9880  # for the kubelet, on the node's loopback address; 10256 is kept for load balancers, and means 9880
  resources: {requests: {cpu: 100m, memory: 256Mi}} # with the BPF maps, for up to 5,000 pods in the cluster; see Sizing in docs/cluster.md
  podLabels: {}      # the keys that the chart sets itself win
  podAnnotations: {} # likewise
  extraEnv: []       # of the main container, such as [{name: HTTPS_PROXY, value: "http://proxy:3128"}]

# The proxy for HTTP and DNS rules, on the nodes of the agent.
proxy:
  ownPod: true # false: the agent starts it for the first such rule, and its connections end with the agent's container
  resources: {requests: {cpu: 50m, memory: 32Mi}}
  podLabels: {}
  podAnnotations: {}
  extraEnv: []

operator:
  replicas: 1
  webhookPort: 9443 # on the node's addresses
  webhookFailurePolicy: Ignore # Fail: nobody can create or change a policy while no operator answers
  healthPort: 9881  # on the node's loopback address
  nodeSelector: {}
  # In addition to those for control planes and uninitialized nodes. With crd, the first pods wait until the operator has run.
  # tolerations: [{key: dedicated, operator: Exists}]
  resources: {requests: {cpu: 50m, memory: 192Mi}}
  affinity: {}
  podLabels: {}
  podAnnotations: {}
  extraEnv: []

# Addresses for Services of type LoadBalancer, announced by ARP, NDP or BGP; see docs/load-balancers.md.
loadBalancer:
  enabled: false       # the operator then assigns addresses, and the agents' nodes run weir-speaker
  bgpSecrets: []       # the Secrets that authSecretRef names, in Weir's namespace
  gossipPort: 7947     # TCP and UDP between the nodes, for L2
  probeInterval: 400ms # the addresses of a dead node move after about six
  resources: {requests: {cpu: 50m, memory: 64Mi}}
  podLabels: {}
  podAnnotations: {}
  extraEnv: []

# Fixed source addresses for chosen pods, by CiliumEgressGatewayPolicy; see docs/egress.md.
egressGateway:
  enabled: false # the nodes then need UDP port 8473 between them; failover also needs loadBalancer.enabled

# The flows of all nodes at one address. Both Secrets hold ca.crt, tls.crt and tls.key.
relay:
  enabled: false   # the agents then listen on port 4244 of their nodes
  agentSecret: ""  # for agents and relay, with the DNS name weir-agent; empty: the operator makes and renews one
  serverSecret: "" # for clients of the Service weir-relay; empty: no Service, so only kubectl port-forward reaches the relay
  historyClaim: "" # a PersistentVolumeClaim in which the relay keeps more rows of departed nodes than the API server does
  resources: {requests: {cpu: 10m, memory: 64Mi}}
  podLabels: {}
  podAnnotations: {}
  extraEnv: []

# The web UI as the Service weir-ui. It is read-only and has no login, so it belongs behind your login proxy; see docs/flows.md.
# Without allowFrom and tlsSecret, only kubectl port-forward reaches it.
ui:
  enabled: false # it runs in the relay's pod, so this turns the relay on too
  allowFrom: []  # the pods of your proxy, such as [auth/app=oauth2-proxy]: NAMESPACE/KEY=VALUE, with further labels joined by +
  hosts: []      # the DNS names that browsers use, such as [ops.example.com]
  tlsSecret: ""  # with ca.crt, tls.crt and tls.key: port 443 admits each client with a certificate, such as a proxy in the host's network
  resources: {requests: {cpu: 10m, memory: 64Mi}}

rbac:
  editPolicies: false # the role edit may write the CiliumNetworkPolicies of its namespace

# Metrics for Prometheus, on all addresses of the nodes and without authentication.
metrics:
  enabled: false
  agentPort: 9962
  operatorPort: 9963
  flows: false # metrics of flows; independent of enabled
  flowsPort: 9965
  # alerts:
  #   enabled: false # Weir's alerts and PodMonitors, for the Prometheus Operator
  #   labels: {}     # by which your Prometheus selects them, such as {release: kube-prometheus-stack}
