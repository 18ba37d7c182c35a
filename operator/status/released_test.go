package status

import (
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s/v1alpha1"
	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedReportsOfTooLargePoliciesAreUnderstood(t *testing.T) {
	const name = "policies/weirnode.json"
	formats.EachWith(t, name, func(t *testing.T, f formats.Fixture) {
		var node v1alpha1.WeirNode
		f.Decode(name, &node)
		closedOn := func(namespace, name string) []string {
			return closedBy([]v1alpha1.WeirNode{node})(&policy{
				TypeMeta:   metav1.TypeMeta{Kind: "CiliumNetworkPolicy"},
				ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name},
			})
		}

		assert.Equal(t, []string{"n1"}, closedOn("shop", "list-1"))
		assert.Empty(t, closedOn("shop", "list-0"))
		assert.Equal(t, []string{"n1"}, closedOn("data", "any"))
		assert.Contains(t, string(f.Original("policies/too-large.json")), `"reason":"`+reasonTooLarge+`"`)
	})
}
