package pinned

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
)

func smallMaps(t *testing.T, env *testutils.Env) *Maps {
	t.Helper()
	m, err := Open(bpf.Root{Path: env.BPFRoot}, Sizes{CTEntries: 1024, IPCacheEntries: 16, Policies: policymap.Limits{Entries: 16}, EventBytes: 1 << 16})
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, m.Close())
		require.NoError(t, os.RemoveAll(filepath.Join(env.BPFRoot, "maps")))
	})
	return m
}

// Either table of connections counts, and only what has not expired.
func TestAFullTableOfConnectionsIsTold(t *testing.T) {
	m := smallMaps(t, testutils.Kernel(t))
	_, known := m.Flows()
	require.False(t, known, "nobody has counted yet")
	require.Equal(t, ctmap.LongestInterval, m.NextSweep())
	sweep := func() bool {
		require.NoError(t, m.SweepFlows(func(ctmap.Flow) {}))
		return m.Crowded()
	}
	for _, table := range []*ctmap.Map{m.CT4, m.CT6} {
		fill := func(fill byte) {
			key, value := make([]byte, table.Map().KeySize()), make([]byte, table.Map().ValueSize())
			for i := range value {
				value[i] = fill
			}
			for n := range table.Map().MaxEntries() + 512 { // more than it holds
				binary.LittleEndian.PutUint32(key, n)
				require.NoError(t, table.Map().Update(key, value, ebpf.UpdateAny))
			}
		}
		require.False(t, sweep())
		fill(0xff)
		require.True(t, sweep(), "full of live connections")
		require.Less(t, m.NextSweep(), ctmap.LongestInterval, "new connections have filled it")
		require.True(t, sweep())
		left, known := m.Flows()
		require.True(t, known)
		require.GreaterOrEqual(t, 4*uint32(left[0]+left[1]), 3*table.Map().MaxEntries())
		fill(0) // expired at boot
		require.False(t, sweep())
	}
}

// An agent that is given other sizes gives the maps these; a change that was not
// finished comes before another one, and what does not fit names the setting.
func TestMapsOfOtherSizes(t *testing.T) {
	env := testutils.Kernel(t)
	root := bpf.Root{Path: env.BPFRoot}
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(filepath.Join(env.BPFRoot, "maps"))) })
	open := func(flows, prefixes, ring uint32) (*Maps, []string) {
		t.Helper()
		s := Sizes{CTEntries: flows, IPCacheEntries: prefixes, Policies: policymap.Limits{Entries: 16}, EventBytes: ring}
		m, err := Open(root, s)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, m.Close()) })
		return m, m.Postponed(s)
	}
	first, late := open(1024, 16, 1<<16)
	require.Empty(t, late)
	infos, err := first.Uses(root)
	require.NoError(t, err)
	for _, i := range infos {
		require.False(t, (i.Name == "weir_shares" || i.Name == "weir_bandwidth") && i.Bytes == 0, "its size is not told")
	}
	require.NoError(t, os.Link(root.Map("weir_ipcache"), root.Map("first_ipcache")))
	m, late := open(2048, 32, 1<<17)
	require.Empty(t, late)
	require.Equal(t, []uint32{2048, 2048, 32, 1 << 17}, []uint32{m.CT4.Map().MaxEntries(), m.CT6.Map().MaxEntries(), m.IPCache.Map().MaxEntries(), m.Events.Map().MaxEntries()})
	m, late = open(4096, 64, 1<<17)
	require.Equal(t, []string{"conntrack-entries"}, late)
	_, late = open(2048, 64, 1<<18)
	require.Equal(t, []string{"event-buffer"}, late)

	used := 3 // former maps
	unused := func(context.Context, *ebpf.Map) (bool, error) { used--; return used < 0, nil }
	done, err := m.TakeOver(t.Context(), unused)
	require.NoError(t, err)
	require.False(t, done, "programs use all of them")
	done, err = m.TakeOver(t.Context(), unused)
	require.NoError(t, err)
	require.True(t, done)
	require.NoError(t, os.Rename(root.Map("first_ipcache"), root.Map("weir_ipcache_former"))) // that an agent died before it could drop
	_, late = open(2048, 128, 1<<17)
	require.Equal(t, []string{"ipcache-entries"}, late)
	require.NoError(t, bpf.Drop(nil, root.Map("weir_events"))) // as the reader of events would
	m, late = open(4096, 64, 1<<18)
	require.Empty(t, late)

	var keys [16]byte
	for i := range uint32(900) {
		binary.LittleEndian.PutUint32(keys[:], i)
		require.NoError(t, m.CT4.Map().Update(keys[:], bytes.Repeat([]byte{0xff}, int(m.CT4.Map().ValueSize())), ebpf.UpdateAny))
	}
	_, err = m.TakeOver(t.Context(), func(context.Context, *ebpf.Map) (bool, error) { return true, nil })
	require.NoError(t, err)
	_, err = Open(root, Sizes{CTEntries: 1024, IPCacheEntries: 64, Policies: policymap.Limits{Entries: 16}, EventBytes: 1 << 18})
	require.ErrorContains(t, err, "give weir_ct4 room for 1024: it holds 900 live flows; give conntrack-entries at least 1200")
}

// What is in force for a number that no endpoint has stays, where links are not all
// known, and gets nobody else's policy.
func TestPoliciesOfUnknownNumbersAreHeld(t *testing.T) {
	env := testutils.Kernel(t)
	m := smallMaps(t, env)
	line := func(port uint16) []policymap.Line {
		return []policymap.Line{policymap.NewLine(policymap.Key{Identity: uint32(port)}, policymap.Entry{})}
	}
	for n := range uint16(3) {
		slot, err := m.Slots.Acquire(fmt.Sprint(n), 1, line(n+1))
		require.NoError(t, err)
		require.NoError(t, m.Config.SetPolicy(n+1, slot, m.Config.NextRevision()))
	}
	require.NoError(t, m.Config.SetPolicy(4, 4000, m.Config.NextRevision())) // without a policy
	require.NoError(t, m.Config.SetMAC(5, types.MAC{2, 0, 0, 0, 0, 5}))      // everything is denied it
	again := smallMaps(t, env)
	slot, _, err := again.Config.Policy(1)
	require.NoError(t, err)
	require.NoError(t, again.Slots.Adopt(slot, "endpoint 1"))
	require.Equal(t, []uint16{2, 3, 4, 5}, again.HoldWords(func(n uint16) bool { return n == 1 }))
	again.Slots.ReleaseUnadopted()
	require.Equal(t, 3, again.Slots.Stats().Used)
	slot, _, err = again.Config.Policy(4)
	require.NoError(t, err)
	require.Zero(t, slot, "slot 4000 may be somebody else's from now on")
	for n := range uint16(3) {
		slot, _, err := again.Config.Policy(n + 1)
		require.NoError(t, err)
		lines, err := again.Slots.Dump(slot)
		require.NoError(t, err)
		require.Len(t, lines, 1)
	}
}
