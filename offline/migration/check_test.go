package migration

import (
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

func FuzzNoOtherSettingHidesAnUnknownOne(f *testing.F) {
	f.Add("{ipam: {mode: kubernetes}, kubeProxyReplacement: true, k8sServicePort: [1], extraConfig: {mtu: '${X}'}}")
	f.Fuzz(func(t *testing.T, text string) {
		var values map[string]any
		if yaml.Unmarshal([]byte(text), &values) != nil || values == nil {
			return
		}
		values["novelty"] = true
		require.Equal(t, Unknown, Check(Input{CiliumValues: &Release{File: "values.yaml", Values: values}}).Verdict)
	})
}
