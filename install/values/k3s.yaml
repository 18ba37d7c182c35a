# Untested: these values follow the documentation and source of k3s. See docs/kubernetes.md.
# Start the servers with --flannel-backend=none --disable-network-policy.
serviceCIDRs: [10.43.0.0/16]
routing: vxlan # as with Flannel, so the network need not carry the addresses of pods

# k3s uses its folders below /var/lib/rancher/k3s only with Flannel. Install loopback and portmap into binDir.
cni:
  binDir: /opt/cni/bin
  confDir: /etc/cni/net.d
