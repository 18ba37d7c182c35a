package pinned

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
)

func TestEveryMapIsPinnedUnderItsNameAndFoundAgain(t *testing.T) {
	env := testutils.Kernel(t)
	root := bpf.Root{Path: env.BPFRoot}
	t.Cleanup(func() { os.RemoveAll(filepath.Join(env.BPFRoot, "maps")) })
	sizes := Sizes{IPCacheEntries: 16, CTEntries: 64, EventBytes: 1 << 16}
	ids := map[string]uint32{}
	for range 2 { // the second is a restarted agent
		m, err := Open(root, sizes)
		if err != nil {
			t.Fatal(err)
		}
		for name, em := range m.Named() {
			info, err := em.Info()
			if err != nil {
				t.Fatal(err)
			}
			id, _ := info.ID()
			if _, err := os.Stat(root.Map(name)); err != nil || info.Name != name {
				t.Errorf("%s: the kernel calls it %s, and its pin: %v", name, info.Name, err)
			}
			if !slices.Contains(pins(), name) {
				t.Errorf("%s is not among the pins that are put back", name)
			}
			if before, ok := ids[name]; ok && before != uint32(id) {
				t.Errorf("%s was made anew", name)
			}
			ids[name] = uint32(id)
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
	pins, err := os.ReadDir(root.Map(""))
	if err != nil || len(pins) < len(ids) || len(ids) != 32 {
		t.Errorf("%d maps, %d pins, %v", len(ids), len(pins), err)
	}
}

// What was opened before the map that cannot be had is closed: Kernel counts descriptors.
func TestAMapThatCannotBeHadClosesTheOthers(t *testing.T) {
	env := testutils.Kernel(t)
	root := bpf.Root{Path: env.BPFRoot}
	t.Cleanup(func() { os.RemoveAll(filepath.Join(env.BPFRoot, "maps")) })
	if m, err := Open(root, Sizes{IPCacheEntries: 16, CTEntries: 64, EventBytes: 4097}); err == nil {
		m.Close()
		t.Error("a ring of 4097 bytes was made")
	}
}

// The fast path looks only at this flag, so a limit without it would not hold.
func TestTheConfigurationKnowsWhichEndpointsHaveALimit(t *testing.T) {
	env := testutils.Kernel(t)
	t.Cleanup(func() { os.RemoveAll(filepath.Join(env.BPFRoot, "maps")) })
	open := func() *Maps {
		m, err := Open(bpf.Root{Path: env.BPFRoot}, Sizes{IPCacheEntries: 16, CTEntries: 64, EventBytes: 1 << 16})
		require.NoError(t, err)
		t.Cleanup(func() { m.Close() })
		return m
	}
	m := open()
	limited := func() bool {
		var config [32]uint16
		require.NoError(t, m.Config.Map().Lookup(uint32(7), &config))
		return config[8]&(1<<15) != 0 // CONFIG_LIMITED
	}
	for _, limit := range []types.Bandwidth{{Ingress: types.Limit{Rate: 1e6}}, {Egress: types.Limit{Rate: 1e6}}} {
		require.NoError(t, errors.Join(m.Bandwidth.Set(7, limit), m.Config.Clear(7), m.Config.SetFlags(7, 0)))
		require.True(t, limited())
		require.NoError(t, m.Config.SetLimited(7, false)) // as an older version leaves it
		m = open()
		require.True(t, limited(), "after a start")
		require.NoError(t, m.Bandwidth.Set(7, types.Bandwidth{}))
		require.False(t, limited())
	}
}
