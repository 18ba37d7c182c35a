package staged

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/pkg/history"
)

func TestWhatIsDeniedAlreadyIsNoCutInANamespaceWithoutPods(t *testing.T) {
	for name, c := range map[string]struct {
		exists, othersAudited, deniedLast, allowedToday bool
		wantCuts                                        int
	}{
		"it is deleted": {},
		"the files take a rule from its successors":  {allowedToday: true, wantCuts: 1},
		"its successors may be audited":              {othersAudited: true, wantCuts: 1},
		"it exists, and may be audited":              {exists: true, wantCuts: 1},
		"it exists, and the last attempt was denied": {exists: true, deniedLast: true},
	} {
		t.Run(name, func(t *testing.T) {
			q := Check{Record: callsOfWeb(t, gen.VerdictAllow, "pay.example.com"), Staged: policyOfWeb(t, dnsRule)}
			if !c.allowedToday {
				q.InForce = q.Staged
			}

			q.Record.Nodes = []history.Coverage{{Modes: map[string]string{"data": "enforce"}}}
			if c.othersAudited {
				q.Record.Nodes[0].Modes["data"] = "audit"
			}
			if c.deniedLast {
				denial := *q.Record.Rows()[0]
				denial.Outcome = history.Denied
				denial.Last = denial.Last.Add(time.Second)
				q.Record.Add(denial)
			}

			namespace := "data"
			if c.exists {
				namespace = "shop"
			}
			var err error
			q.Cluster, err = inventory.Read([]byte("{kind: Namespace, metadata: {name: " + namespace + "}}"))
			require.NoError(t, err)

			r, err := q.Run()
			require.NoError(t, err)
			require.Len(t, r.Disruptions, c.wantCuts)
		})
	}
}
