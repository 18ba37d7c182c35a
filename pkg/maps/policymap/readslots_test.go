package policymap

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/require"
)

func TestLookupsOfAllSlotsShareTheirGracePeriods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids, began := make([]ebpf.MapID, DefaultSlots), time.Now()
		require.NoError(t, readSlots(ids, func(slot uint32) (ebpf.MapID, error) {
			time.Sleep(20 * time.Millisecond) // of a simulated clock
			return ebpf.MapID(slot + 1), nil
		}))
		require.Less(t, time.Since(began), 2*time.Second)
		for slot, id := range ids {
			require.EqualValues(t, slot+1, id)
		}
	})
}

func TestOneFailedLookupFailsTheReadOfAllSlots(t *testing.T) {
	failures := map[uint32]error{7: errors.New("refused")}
	err := readSlots(make([]ebpf.MapID, DefaultSlots), func(slot uint32) (ebpf.MapID, error) { return 0, failures[slot] })
	require.ErrorIs(t, err, failures[7])
}
