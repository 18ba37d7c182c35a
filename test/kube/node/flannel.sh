#!/usr/bin/env bash
# flannel.sh runs flannel on a node, with the settings of flannel's own manifest.
set -euo pipefail
cp "$(command -v flannel)" /opt/cni/bin/
echo "{\"Network\": \"$POD_CIDRS\", \"Backend\": {\"Type\": \"vxlan\"}}" >flannel.json
echo '{"name": "cbr0", "cniVersion": "0.3.1", "plugins": [
	{"type": "flannel", "delegate": {"hairpinMode": true, "isDefaultGateway": true}},
	{"type": "portmap", "capabilities": {"portMappings": true}}]}' >/etc/cni/net.d/10-flannel.conflist
# It ends while its Node has no pod prefix.
until flanneld --ip-masq --kube-subnet-mgr --kubeconfig-file=admin.kubeconfig --net-config-path=flannel.json; do sleep 2; done
