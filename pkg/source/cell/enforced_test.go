package cell

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/pkg/chained"
)

func TestAPodThatIsStillAuditedKeepsItsPoliciesFromCountingAsEnforced(t *testing.T) {
	versions, audited := map[string]string{"CiliumNetworkPolicy": "7"}, map[string]bool{"late": true}
	assert.Equal(t, map[string]string{"Audit": "true"}, withoutAudited(versions, chained.Settings{Mode: chained.Enforce}, audited))
	assert.Equal(t, map[string]string{"Audit": "true", "CiliumNetworkPolicy/shop": "7"},
		withoutAudited(versions, chained.Settings{Mode: chained.Audit, Namespaces: []string{"shop", "late"}}, audited))
}
