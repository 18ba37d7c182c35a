# Untested: these values follow the documentation and source of kind. See docs/kubernetes.md.
# Create the cluster with networking.disableDefaultCNI: true, and run: kind load image-archive build/weir-image.tar
routing: native # the nodes share a bridge

# The node image has loopback and portmap.
cni:
  binDir: /opt/cni/bin
  confDir: /etc/cni/net.d
