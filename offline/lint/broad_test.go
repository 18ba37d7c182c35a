package lint

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/k8s"
)

func TestABroadRuleIsReportedInPlaceOfThoseThatItCovers(t *testing.T) {
	const clusterwide = "apiVersion: cilium.io/v2\nkind: CiliumClusterwideNetworkPolicy\nmetadata: {name: NAME}\nspec:\n"
	emptyPeer := clusterwide + "  endpointSelector: {}\n  ingress: [{fromEndpoints: [{}]}]"
	service := clusterwide + "  endpointSelector: {matchLabels: {app: db}}\n  ingress: [{fromEndpoints: [{}], toPorts: [{ports: [{port: '53'}]}]}]"
	all := from("{podSelector: {}}")
	web := from("{podSelector: {matchLabels: {app: web}}}")
	db := from("{podSelector: {matchLabels: {app: db}}}")

	for name, c := range map[string]struct {
		specs []string
		want  string
	}{
		"two narrower rules":               {[]string{all, web, db}, "WL309"},
		"copies are not narrower":          {[]string{web, web, web}, "WL302 WL302"},
		"an empty peer alone":              {[]string{emptyPeer}, "WL120"},
		"an empty peer that covers a rule": {[]string{emptyPeer, web}, "WL309"},
		"a service for the whole cluster":  {[]string{service}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			found := Run(objects(t, c.specs...), shop(), k8s.Options{ClusterName: "default"})
			require.Equal(t, c.want, codes(found))
			if len(found) == 1 {
				require.Equal(t, "a", found[0].Resource.Name)
			}
		})
	}
}
