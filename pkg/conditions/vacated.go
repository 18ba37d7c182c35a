package conditions

import (
	"context"
	"maps"
	"net/netip"
	"time"

	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

const (
	lastPackets = time.Minute // for so long a pod may still send after its object is gone
	vacancyKept = time.Hour   // after the last packet to the address
)

// vacancy is the state of an address that a pod has given up.
type vacancy struct{ since, lastCalled time.Time }

// FollowPods notes the addresses that pods give up, until ctx ends.
func (w *DropWatcher) FollowPods(ctx context.Context, rows *tables.Tables) error {
	before := rows.DB.ReadTxn()
	changes, err := rows.Changes()
	if err != nil {
		return err
	}
	defer changes.Close()

	for {
		txn := rows.DB.ReadTxn()
		batch := changes.Next(txn)
		for range batch.Namespaces { // the tables keep deleted rows until they are read
		}
		for range batch.Nodes {
		}

		var former, present []netip.Addr
		for pod := range batch.Pods {
			old, _, _ := rows.Pod(before, pod.Namespace, pod.Name)
			now, _, _ := rows.Pod(txn, pod.Namespace, pod.Name)
			former = append(former, addressesOf(old)...)
			present = append(present, addressesOf(now)...)
		}
		w.moveAddresses(former, present)
		before = txn

		select {
		case <-ctx.Done():
			return nil
		case <-batch.More[0]:
		case <-batch.More[1]:
		case <-batch.More[2]:
		}
	}
}

func addressesOf(pod *workload.Pod) []netip.Addr {
	if pod == nil || !pod.OwnsAddresses() {
		return nil
	}
	return pod.IPs
}

// moveAddresses takes the addresses of some pods before and after a change.
func (w *DropWatcher) moveAddresses(former, present []netip.Addr) {
	w.mu.Lock()
	defer w.mu.Unlock()

	now := time.Now()
	for _, a := range former {
		w.vacated[a] = vacancy{since: now, lastCalled: now}
	}
	for _, a := range present {
		delete(w.vacated, a)
	}
}

// noteUnknownSender ends the vacancy of an address from which a pod sends again.
func (w *DropWatcher) noteUnknownSender(a netip.Addr) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.vacated[a].since) > lastPackets {
		delete(w.vacated, a)
	}
}

// callsFormerPod reports whether a dropped packet would have reached nobody. w.mu is held.
func (w *DropWatcher) callsFormerPod(f *flow.Flow) bool {
	v, isVacant := w.vacated[f.Destination.Addr]
	if !isVacant || f.Reason != drop.IdentityUnknown || f.Direction != policytypes.Egress {
		return false
	}

	v.lastCalled = time.Now()
	w.vacated[f.Destination.Addr] = v
	return true
}

// forgetVacancies needs w.mu.
func (w *DropWatcher) forgetVacancies(now time.Time) {
	maps.DeleteFunc(w.vacated, func(_ netip.Addr, v vacancy) bool { return now.Sub(v.lastCalled) > vacancyKept })
}
