# Untested: these values follow the documentation and source of RKE2. See docs/kubernetes.md.
# Set "cni: none" in /etc/rancher/rke2/config.yaml of the servers.
serviceCIDRs: [10.43.0.0/16]
routing: vxlan # as with Canal, so the network need not carry the addresses of pods

# Install loopback and portmap into binDir.
cni:
  binDir: /opt/cni/bin
  confDir: /etc/cni/net.d
