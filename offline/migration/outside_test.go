package migration

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/k8s"
)

func TestTheBypassIsProposedOnlyWhereCiliumSkipsTheFirewall(t *testing.T) {
	const alone = "kube-proxy-replacement: 'true', "
	for settings, want := range map[string]any{
		alone + "enable-bpf-masquerade: 'true'":                                     "bypass",
		alone + "enable-ipv4-masquerade: 'false'":                                   "bypass",
		alone + "enable-ipv4-masquerade: 'false', enable-ipv6: 'true'":              nil,
		alone + "enable-bpf-masquerade: 'false'":                                    nil,
		alone + "enable-bpf-masquerade: 'true', enable-host-legacy-routing: 'true'": nil,
		alone + "enable-bpf-masquerade: 'true', enable-wireguard: 'true'":           nil,
		"enable-bpf-masquerade: 'true'":                                             nil,
	} {
		config := "{apiVersion: v1, kind: ConfigMap, metadata: {name: cilium-config}, data: {ipam: kubernetes, " + settings + "}}"
		documents, err := k8s.Split([]byte(config), "a.yaml")
		require.NoError(t, err)
		require.Equal(t, want, Check(Input{Documents: documents}).Values["outsideTraffic"], settings)
	}
}
