# Settings of weir-agent; man weir-agent lists all of them. After a change, run:
#   weir-agent preflight --config /etc/weir/weir.yaml && systemctl restart weir-agent

source-dir: /etc/weir/objects  # Kubernetes YAML: pods, namespaces, policies, Services
cni-conf-dir: /etc/cni/net.d   # the agent writes the network "weir" here
ipv4-pool: 10.244.0.0/24

# ipv6-pool: fd00:244::/64
# masquerade: nftables          # access to the outside
# cni-portmap: true             # published ports
# service-cidrs: [10.96.0.0/16]
