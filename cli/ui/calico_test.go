package ui

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPolicyForADenialIsTriedAgainstCalicosTiers(t *testing.T) {
	for tier, helps := range map[string]bool{"default": true, "security": false} {
		v := open(t, t.TempDir(), `{apiVersion: v1, kind: Pod, metadata: {name: web, labels: {app: web}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: db, labels: {app: db}}, spec: {containers: [{name: c, ports: [{containerPort: 5432}]}]}}
---
{apiVersion: projectcalico.org/v3, kind: Tier, metadata: {name: security}, spec: {order: 1}}
---
{apiVersion: projectcalico.org/v3, kind: NetworkPolicy, metadata: {name: p}, spec: {tier: `+tier+`, selector: app == 'db'}}`)

		const cell = "default/web>default/db:5432/TCP"
		x, r, err := v.Explain(cell)
		require.NoError(t, err)
		require.Contains(t, x.Now, "the end of tier "+tier)
		require.Contains(t, x.Rules[0].Policies[0].Yaml, "selector: app == 'db'")
		require.Equal(t, helps, r.YAML != "", tier)
		require.Equal(t, helps, r.Obstacles == nil, tier)
	}
}
