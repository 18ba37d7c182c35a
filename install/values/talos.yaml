# These values follow the documentation of Talos, and are tested only on an imitation of it. See docs/kubernetes.md.
#
# The machine configuration must turn Flannel and kube-proxy off. If Talos 1.14 or later generates it, give this patch
# to "talosctl gen config --config-patch-control-plane @FILE". A worker's configuration has neither document.
#
#   apiVersion: v1alpha1
#   kind: KubeFlannelCNIConfig
#   $patch: delete
#   ---
#   apiVersion: v1alpha1
#   kind: KubeProxyConfig
#   enabled: false
#
# A configuration of an earlier version lacks these documents, also after an upgrade. Give it this patch instead:
#
#   cluster: {network: {cni: {name: none}}, proxy: {disabled: true}}

kubeProxy: false
apiServer: {host: 127.0.0.1, port: 7445} # KubePrism, on each node
routing: vxlan # as with Flannel, so the network need not carry the addresses of pods

# Talos brings loopback, and mounts bpffs and cgroup v2 where the chart expects them.
cni:
  binDir: /opt/cni/bin
  confDir: /etc/cni/net.d
