package conditions

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// following is a DropWatcher that has seen the pod db at the address remotePod.
type following struct {
	*DropWatcher
	rows *tables.Tables
}

func startFollowing(t *testing.T) following {
	rows, err := tables.New(statedb.New(), nil)
	require.NoError(t, err)

	w := following{NewDropWatcher(lookup), rows}
	go func() { assert.NoError(t, w.FollowPods(t.Context(), rows)) }()
	w.putPod("db", "Running", remotePod)
	return w
}

func (w following) change(change func(*tables.Txn)) {
	txn := w.rows.Write()
	change(txn)
	txn.Commit()
	synctest.Wait()
}

func (w following) putPod(name, phase string, addresses ...string) {
	pod := &workload.Pod{Namespace: "t", Name: name, Node: "n2", Phase: phase}
	for _, a := range addresses {
		pod.IPs = append(pod.IPs, netip.MustParseAddr(a))
	}
	w.change(func(txn *tables.Txn) { txn.PutPod(pod) })
}

func (w following) deletePod() { w.change(func(txn *tables.Txn) { txn.DeletePod("t", "db") }) }

func (w following) hearUnknownPod() {
	f := arriving(drop.Forwarded, remotePod, localPod)
	f.Type = flow.Verdict
	f.Source.Identity = identity.ReservedUnknownPod
	w.Observe(f)
}

func TestCallsToTheFormerAddressOfAPodRaiseNoWarning(t *testing.T) {
	for name, leave := range map[string]func(following){
		"it is deleted":          following.deletePod,
		"it has ended":           func(w following) { w.putPod("db", "Failed", remotePod) },
		"it has no address":      func(w following) { w.putPod("db", "Running") },
		"it has another address": func(w following) { w.putPod("db", "Running", "10.0.2.3") },
		"its last packets are late": func(w following) {
			w.deletePod()
			time.Sleep(30 * time.Second)
			w.hearUnknownPod()
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := startFollowing(t)
			leave(w)
			for range 3 * vacancyKept / time.Minute {
				require.False(t, w.repeat(sentByPod(drop.IdentityUnknown, localPod, remotePod), 12, 5*time.Second), name)
			}

			w.warnings(time.Now().Add(vacancyKept + time.Second))
			assert.Empty(t, w.vacated, name)
		})
	}
}

func TestALivePodThatStaysUnknownRaisesTheWarning(t *testing.T) {
	call := sentByPod(drop.IdentityUnknown, localPod, remotePod)
	for name, c := range map[string]struct {
		afterDeletion func(following)
		dropped       *flow.Flow
	}{
		"it has another address":      {func(following) {}, sentByPod(drop.IdentityUnknown, localPod, "10.0.2.3")},
		"its own packets are dropped": {func(following) {}, arriving(drop.IdentityUnknown, remotePod, localPod)},
		"a new pod has the address":   {func(w following) { w.putPod("new", "Running", remotePod) }, call},
		"it has sent from the address": {func(w following) {
			time.Sleep(2 * lastPackets)
			w.hearUnknownPod()
		}, call},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := startFollowing(t)
			w.deletePod()
			c.afterDeletion(w)
			assert.True(t, w.repeat(c.dropped, 60, time.Second), name)
		})
	}
}
