package crds

import (
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestTheReleasedCRDOfEgressPoliciesIsKept(t *testing.T) {
	const name = "egress/crd.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		var current any
		require.NoError(t, yaml.Unmarshal([]byte(egressGatewayCRD), &current))
		formats.RequireCRDKept(t, f.Original(name), current)
	})
}

func TestTheReleasedCRDOfHistoriesIsKept(t *testing.T) {
	const name = "cluster/crd.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		var current any
		require.NoError(t, yaml.Unmarshal([]byte(historyCRD), &current))
		formats.RequireCRDKept(t, f.Original(name), current)
	})
}
