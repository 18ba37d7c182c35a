package staged

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/history"
)

// arrivedFrom returns the row of a call of the database by a client that is no pod.
func arrivedFrom(entity string, age time.Duration) history.Row {
	event := arrived("far")
	call := event.Event()
	call.Time = now.Add(-age)
	call.Source = gen.EventPeer{IP: "192.0.2.7", Labels: []string{"reserved:" + entity}}
	row, _ := history.RowOf(&call, nil)
	return row
}

func TestAnEarlierCallThatTheEngineWouldBlockUnseenIsNamed(t *testing.T) {
	withBlock := strings.Replace(onlyAPI, "from: [", "from: [{ipBlock: {cidr: 192.0.2.7/32}}, ", 1)

	for _, c := range []struct {
		name, policies, namespace string
		row                       history.Row
		isNamed                   bool
	}{
		{"from another node", onlyAPI + everybody, "", arrivedFrom("remote-node", time.Hour), true},
		{"from outside", onlyAPI, "shop", arrivedFrom("world", time.Hour), true},
		{"only an open connection goes on", onlyAPI, "", open(arrivedFrom("remote-node", 0)), true},
		{"it has just passed", onlyAPI, "", arrivedFrom("remote-node", 0), false},
		{"the advice was followed", withBlock, "", arrivedFrom("remote-node", time.Hour), false},
		{"from the pod's own node", onlyAPI, "", arrivedFrom("host", time.Hour), false},
		{"no NetworkPolicy isolates the server", everybody, "", arrivedFrom("remote-node", time.Hour), false},
		{"another namespace is asked for", onlyAPI, "blog", arrivedFrom("remote-node", time.Hour), false},
		{"the attempts of a pod are seen", onlyAPI, "", passed("far", gen.DirectionIngress, time.Hour), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			warnings, err := UnseenByEngine(recordOf(c.row), clusterWith(t, c.policies), c.namespace)
			require.NoError(t, err)

			if !c.isNamed {
				require.Empty(t, warnings)
				return
			}
			require.Len(t, warnings, 1)
			require.Contains(t, warnings[0], "shop/db 5432/TCP from 192.0.2.7 (NetworkPolicy shop/db)")
		})
	}
}
