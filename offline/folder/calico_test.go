package folder

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/calico"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/source/objects"
)

func TestAnAgentRefusesEveryKindOfCalico(t *testing.T) {
	for _, version := range []string{calico.APIVersion, calico.StoredAPIVersion} {
		for _, kind := range append(calico.Kinds(), calico.KindHostEndpoint, "IPPool") {
			text := []byte(objectOf(version, kind))
			_, err := manifest.Parse(text, "a.yaml", objects.Options{})
			require.ErrorContains(t, err, "kind: ", kind)
			_, err = k8s.Decode(text, "a.yaml")
			require.Error(t, err, kind)

			err = newContents().read(text, "a.yaml", Options{Offline: true})
			require.NoError(t, err, kind)
		}
	}
}

func TestAnObjectInBothOfCalicosGroupsCountsOnce(t *testing.T) {
	const served = "{apiVersion: projectcalico.org/v3, kind: GlobalNetworkPolicy, metadata: {name: a}, spec: {types: [Ingress]}}\n"
	stored := strings.NewReplacer("projectcalico.org/v3", "crd.projectcalico.org/v1", "name: a", "name: default.a").Replace(served)

	snap, problems := piped(t, Options{}, served, stored)
	require.Empty(t, problems)
	require.Len(t, snap.Policies, 1)

	_, problems = piped(t, Options{}, served, strings.Replace(stored, "Ingress", "Egress", 1))
	require.Len(t, source.Errors(problems), 1)
	require.Contains(t, problems[0].Text, "is also defined")
}

func TestAMisspeltKindOfCalicoIsAnErrorAndAnUnsupportedOneIsNamed(t *testing.T) {
	_, problems := piped(t, Options{}, objectOf(calico.APIVersion, "GlobalNetworkPolcy"))
	require.Contains(t, source.Errors(problems)[0].Text, "did you mean GlobalNetworkPolicy?")

	snap, problems := piped(t, Options{}, objectOf(calico.APIVersion, "GlobalThreatFeed"), objectOf(calico.APIVersion, "BGPPeer"))
	require.Empty(t, source.Errors(problems))
	require.Len(t, snap.Unread, 1)
	require.Contains(t, snap.Unread[0].Text, "not supported: GlobalThreatFeed")
}

func TestTooManyTiersAreRefused(t *testing.T) {
	var tiers []string
	for i := range calico.MaxTiers + 1 {
		tiers = append(tiers, fmt.Sprintf("{apiVersion: projectcalico.org/v3, kind: Tier, metadata: {name: t%d}}\n", i))
	}
	_, problems := piped(t, Options{}, tiers...)
	require.Len(t, source.Errors(problems), 1)
	require.Contains(t, problems[0].Text, "more than 100 tiers")
}
