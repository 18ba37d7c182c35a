package pinned

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/testutils"
)

// pinsOf lists the pins and links of a root, with what leads where.
func pinsOf(t *testing.T, root bpf.Root) string {
	t.Helper()
	entries, err := os.ReadDir(root.Map(""))
	require.NoError(t, err)
	var names []string
	for _, e := range entries {
		to, _ := os.Readlink(root.Map(e.Name()))
		names = append(names, e.Name()+to)
	}
	return strings.Join(names, " ")
}

func TestAnAgentLeavesMapsOfALaterLayoutAlone(t *testing.T) {
	env := testutils.Kernel(t)
	root := bpf.Root{Path: env.BPFRoot}
	t.Cleanup(func() { os.RemoveAll(root.Map("")) })
	sizes := Sizes{IPCacheEntries: 64, CTEntries: 256, EventBytes: 1 << 16, Policies: policymap.Limits{Slots: 32, Spares: 2}}
	m, _, _ := inUse(t, root, sizes)
	require.NoError(t, m.Close())
	require.NoError(t, writeLayout(root, Layout+1))
	before := pinsOf(t, root)
	_, err := Open(root, sizes)
	require.ErrorContains(t, err, "weir-agent convert --to 3")
	require.ErrorContains(t, Convert(root, sizes, 1), "weir-agent convert --to 3")
	require.Equal(t, before, pinsOf(t, root))

	for _, garbage := range []string{"garbage", "0", "99999999999999999999"} {
		require.NoError(t, os.Remove(layoutLink(root)))
		require.NoError(t, os.Symlink(garbage, layoutLink(root)))
		_, err = Open(root, sizes)
		require.ErrorContains(t, err, "the link "+layoutLink(root)+" leads to \""+garbage+"\", which is not the number of a layout; remove it")
	}
}

// Wherever a conversion is cut off, the next one ends it, and so does a start of this
// version.
func TestMapsGoBackToLayout1AndForward(t *testing.T) {
	env := testutils.Kernel(t)
	root := bpf.Root{Path: env.BPFRoot}
	t.Cleanup(func() { os.RemoveAll(root.Map("")) })
	sizes := Sizes{IPCacheEntries: 64, CTEntries: 256, EventBytes: 1 << 16, Policies: policymap.Limits{Slots: 32, Spares: 2}}
	m, slot, revision := inUse(t, root, sizes)
	flows := count(t, m.CT4.Map())
	require.NoError(t, m.Close())
	require.Error(t, Convert(root, sizes, Layout+1))
	require.Error(t, Convert(root, sizes, 0))
	require.NoError(t, Convert(root, sizes, Layout), "they have it")
	for range 2 {
		require.NoError(t, Convert(root, sizes, 1))
		ct, err := bpf.Open(ctmap.Specs(ctmap.IPv4)[1], root.Map(ctmap.Name4))
		require.NoError(t, err)
		require.Equal(t, flows, count(t, ct))
		ct.Close()
		words, err := bpf.Open(lxcmap.ConfigSpec1(), root.Map(lxcmap.ConfigName))
		require.NoError(t, err)
		words.Close()
		require.NotContains(t, pinsOf(t, root), "former")
		require.NotContains(t, pinsOf(t, root), "layout")
	}
	// A start of this version, and one more: what is of now stays.
	for range 2 {
		if m, err := Open(root, sizes); err != nil {
			t.Fatal(err)
		} else {
			s, r, err := m.Config.Policy(7)
			require.NoError(t, err)
			require.Equal(t, []uint32{slot, revision}, []uint32{s, r})
			require.NoError(t, m.Slots.Adopt(slot, "g"))
			for _, r := range m.Replaced {
				require.Empty(t, r.Aside, "%+v", r)
			}
			require.NoError(t, m.CT4.TakeOver())
			require.NoError(t, m.CT6.TakeOver())
			require.Equal(t, flows, count(t, m.CT4.Map()))
			require.NoError(t, m.Close())
		}
	}
	// Cut off after the policies: words of now name an array that no program knows.
	require.NoError(t, writeLayout(root, 1))
	m, err := Open(root, sizes)
	require.NoError(t, err)
	defer m.Close()
	var replaced []string
	for _, r := range m.Replaced {
		replaced = append(replaced, filepath.Base(r.Path))
	}
	require.ElementsMatch(t, []string{lxcmap.ConfigName, policymap.Name}, replaced)
}

// An agent that ends before all endpoints have new programs leaves the former table of
// connections to the next one.
func TestConnectionsOfLayout1OutliveARestartDuringTheUpgrade(t *testing.T) {
	env := testutils.Kernel(t)
	root := bpf.Root{Path: env.BPFRoot}
	t.Cleanup(func() { os.RemoveAll(root.Map("")) })
	sizes := Sizes{IPCacheEntries: 64, CTEntries: 256, EventBytes: 1 << 16, Policies: policymap.Limits{Slots: 32, Spares: 2}}
	m, _, _ := inUse(t, root, sizes)
	flows := count(t, m.CT4.Map())
	require.NotZero(t, flows)
	require.NoError(t, m.Close())
	require.NoError(t, Convert(root, sizes, 1))
	for range 3 {
		m, err := Open(root, sizes)
		require.NoError(t, err)
		defer m.Close()
		require.NotNil(t, m.CT4.Former())
		require.NotNil(t, m.CT6.Former())
	}
	m, err := Open(root, sizes)
	require.NoError(t, err)
	defer m.Close()
	require.NoError(t, m.CT4.TakeOver())
	require.Equal(t, flows, count(t, m.CT4.Map()))
}
