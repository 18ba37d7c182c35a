package staged

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/history"
)

func TestFilesThatLiftAnEnforcedRestrictionGetAWarning(t *testing.T) {
	const (
		nothing = `{}`
		reading = `{toPorts: [{ports: [{port: "80", protocol: TCP}], rules: {http: [{method: GET}]}}]}`
		all     = `{toPorts: [{ports: [{port: "80", protocol: TCP}]}]}`
	)
	warnings := func(mode, inForce, added string) string {
		record := callOfDatabase(t, "shop/db-0")
		record.Nodes = []history.Coverage{{Node: "n1", Modes: map[string]string{"shop": mode}}}
		r, err := Check{Record: record, InForce: policyOfWeb(t, inForce), Staged: policyOfWeb(t, inForce+","+added)}.Run()
		require.NoError(t, err)
		return strings.Join(r.Warnings, "\n")
	}

	require.Contains(t, warnings("enforce", nothing, all), "allow what is denied today: shop/web -> shop/db 80/TCP")
	require.Contains(t, warnings("enforce", reading, all), "allow every request of shop/web -> shop/db 80/TCP")
	require.Empty(t, warnings("enforce", reading, reading))
	require.Empty(t, warnings("enforce", nothing, nothing))
	require.Empty(t, warnings("audit", nothing, all))
}
