# The values that the agent accepts for each setting, beyond its type. templates/_check.tpl applies them, and has
# the rules about several settings. TestTheChartRefusesWhatTheAgentRefuses compares both with the agent.
#
#   oneOf     the choices; "off" includes an unquoted one, which YAML reads as false
#   min, max  of a number or a duration; with orZero, 0 is accepted too
#   matches   a regular expression, and "give" describes it
#   is        a form that _parse.tpl knows
#   with      the rule applies only while this feature is on
#
# In a list, the rule applies to each entry. Other settings may be empty if their default is.
announce-table: {min: 0, max: 4294967295}
backend-entries: {min: 16, max: 16777216}
bpf-root: &path {matches: ^/, give: an absolute path}
chained-enforce-namespaces: &namespace {matches: "^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$", give: the name of a namespace}
chained-mode: {oneOf: [audit, enforce]}
cluster-name: &name {matches: ., give: a name}
cni-wait: {min: 1s, max: 10m}
conntrack-entries: {min: 16, orZero: true}
data-dir: *path
default-pod-namespace: *namespace
deny-response: {oneOf: [none, reject]}
dns-min-ttl: {min: 1s, max: 168h}
dns-servers: {is: address}
egress-gateway-port: {min: 1, with: egress}
encryption: {oneOf: [wireguard, migrate, "off"]}
encryption-grace: {min: 1s, with: encryption}
encryption-port: {min: 1, max: 65534, with: encryption}
encryption-route-table: {min: 1, max: 252, with: encryption}
etcd-endpoints: {matches: "^(https?://[^/ ]*:[0-9]+(/.*)?|unix://[^/ ]*/.*)$", give: "https://HOST:PORT", with: etcd}
event-buffer: {min: 4096}
external-ips-on-nodes: {is: prefix}
flow-buffer: {min: 1024, max: 1048576}
flow-metrics-addr: {is: listener}
flow-metrics-context:
  oneOf: [source_namespace, source_workload, source_pod, destination_namespace, destination_workload, destination_pod, traffic_direction]
health-addr: {is: listener}
history-days: {min: 0, max: 64}
history-otlp-url: {matches: "^https?://[^/@? ]+/[^?#]+$", give: "a URL with a path, and without a password or a query"}
host-policy: {oneOf: [audit, enforce, "off"]}
host-policy-grace: {min: 0s}
host-routing: {oneOf: [bpf, stack]}
hubble-listen-address: {is: socket}
hubble-socket-path: *path
identity-store: {oneOf: [local, etcd, crd]}
ingress-pods:
  matches: '^[a-z0-9]([-a-z0-9]*[a-z0-9])?(/([a-z0-9.-]+/)?\w([-\w.]*\w)?=(\w([-\w.]*\w)?)?)(\+([a-z0-9.-]+/)?\w([-\w.]*\w)?=(\w([-\w.]*\w)?)?)*$'
  give: NAMESPACE/KEY=VALUE, with further labels joined by +
ipam: {oneOf: [pool, kubernetes, cluster-pool]}
ipam-pool: *name
ipcache-entries: {min: 16}
kube-proxy-replacement: {oneOf: [pods, full]}
labels: {is: filter}
lb-forwarding: {oneOf: [snat, direct]}
lease-expiry: {min: 1s}
log-format: {oneOf: [text, json]}
masquerade: {oneOf: [nftables, "off"]}
metrics-compat: {oneOf: [cilium]}
mtu: {min: 576, max: 65535, orZero: true}
node-check: {min: 100ms}
node-name: *name
node-probe: {min: 100ms, orZero: true}
nodeport-addresses: {is: prefix}
non-masquerade-cidrs: {is: prefix}
outside-traffic: {oneOf: [stack, shortcut, bypass]}
pod-cidrs: {is: prefix}
policy-check: {min: 100ms}
policy-enforcement: {oneOf: [default, always, never]}
policy-entries: {min: 16, max: 1048576}
prometheus-serve-addr: {is: listener}
proxy: {matches: ^(/|external$), give: an absolute path or external}
regenerations-in-parallel: &positive {min: 1}
endpoint-max-regenerations-in-parallel: *positive
requests-in-parallel: *positive
route-table: *positive
router-pods:
  matches: ^[a-z0-9-]+/((?i:deployment|statefulset|daemonset|replicaset)/)?[a-zA-Z0-9_.-]+=.
  give: NAMESPACE/POD=PREFIX or NAMESPACE/KIND/NAME=PREFIX
routing: {oneOf: [auto, native, vxlan, "off"]}
run-dir: *path
service-cidrs: {is: prefix}
socket-path: *path
state-dir: *path
tunnel-port: {min: 1, with: tunnel}
tunnel-route-table: {min: 1, max: 252, with: tunnel}
tunnel-underlay: {oneOf: [ipv4, ipv6], with: tunnel}
udp-idle-timeout: {min: 1m, max: 24h}
