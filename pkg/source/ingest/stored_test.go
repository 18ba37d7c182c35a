package ingest

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/source/objects"
)

func TestOnlyAPolicyWithReferencesKeepsItsDecodedForm(t *testing.T) {
	parse := func(peer string) *objects.Policy {
		text := fmt.Sprintf(`{"apiVersion": "cilium.io/v2", "kind": "CiliumNetworkPolicy", "metadata": {"namespace": "x", "name": "a"},
			"spec": {"endpointSelector": {}, "egress": [{"toCIDRSet": [%s]}]}}`, peer)
		v := parseVersion(text, objectPath("CiliumNetworkPolicy", "x/a"), objects.Options{})
		require.Empty(t, v.problems)
		return valueOf[objects.Policy](v.object)
	}

	plain := parse(`{"cidr": "192.0.2.0/24"}`)
	require.Nil(t, plain.Object.Value)
	require.Equal(t, "CiliumNetworkPolicy/x/a", plain.Object.ID())
	require.Len(t, plain.Policies, 1)

	require.NotNil(t, parse(`{"cidrGroupRef": "offices"}`).Object.Value)
}
