package budget

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/pkg/policy/types"
)

func TestANamespaceWithManyClosedPoliciesIsReportedAsAWhole(t *testing.T) {
	closed := Objects{}
	add := func(namespace, name string) {
		r := types.Resource{Kind: "K", Namespace: namespace, Name: name}
		closed[r.ID()] = []*types.Policy{{Resource: r}}
	}

	add("few", "list")
	for i := range mostNames + 1 {
		add("many", fmt.Sprint(i))
	}
	assert.Equal(t, map[string]string{"K/few/list": "closed", "K/many/": "closed"}, Report(closed))
}
