package lxcmap

import (
	"errors"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/types"
)

func TestTwinsEqualTheStructsOfC(t *testing.T) {
	testutils.SameStructs(t, map[string]any{"endpoint_key": key{}, "endpoint_info": info{}, "endpoint_config": config{}})
}

func TestTheMapIsTheOneOfC(t *testing.T) {
	testutils.SameMap(t, spec())
	testutils.SameMap(t, configSpec())
}

func TestAnEndpointIsFoundByBothAddresses(t *testing.T) {
	root := openRoot(t, testutils.Kernel(t))
	m, err := OpenOrCreate(root)
	if err != nil {
		t.Fatal(err)
	}
	defer os.Remove(root.Map(Name))
	v4, v6 := netip.MustParseAddr("10.1.0.7"), netip.MustParseAddr("fd00::7")
	want := Info{
		IfIndex: 12, Identity: 1000, PrefixIdentity: 1 << 24, ID: 77,
		MAC: types.MAC{2, 0, 0, 0, 0, 1}, NodeMAC: types.MAC{2, 0, 0, 0, 0, 2},
	}
	for _, a := range []netip.Addr{v4, v6} {
		if err := m.Put(a, want); err != nil {
			t.Fatal(err)
		}
	}
	if err := m.Put(netip.Addr{}, want); err == nil {
		t.Error("no address was taken")
	}
	mem, err := m.MemoryBytes()
	if err != nil || mem <= 16*MaxEntries {
		t.Errorf("memory %d, %v", mem, err)
	}
	m.Close()

	m, err = Open(root) // a restarted agent
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	for _, a := range []netip.Addr{v4, v6, netip.AddrFrom16(v4.As16())} {
		if got, found, err := m.Get(a); err != nil || !found || got != want {
			t.Errorf("%s: got %+v, %v, %v", a, got, found, err)
		}
	}
	all, err := m.Dump()
	if err != nil || len(all) != 2 || all[v4] != want || all[v6] != want {
		t.Errorf("dump: %v, %v", all, err)
	}
	for range 2 { // the second time it is gone already
		if err := m.Delete(v4); err != nil {
			t.Error(err)
		}
	}
	if _, found, err := m.Get(v4); found || err != nil {
		t.Errorf("deleted, but found=%v err=%v", found, err)
	}
}

// Programs deliver to an endpoint whose configuration has the address, without a lookup in the map.
func TestOnlyTheEndpointInTheMapHasACopyOfItsAddress(t *testing.T) {
	c, root := newTestConfig(t)
	defer c.Close()
	m, err := OpenOrCreate(root)
	require.NoError(t, err)
	defer os.Remove(root.Map(Name))
	defer m.Close()
	require.NoError(t, m.Mirror(c))
	for _, addr := range []netip.Addr{netip.MustParseAddr("10.1.0.7"), netip.MustParseAddr("fd00::7")} {
		has := func(id uint16) bool {
			copied, err := c.address(id, addr.Is4())
			require.NoError(t, err)
			return copied == addr
		}
		require.NoError(t, m.Put(addr, Info{ID: 1}))
		require.NoError(t, m.Put(addr, Info{ID: 2}))
		require.Equal(t, []bool{false, true}, []bool{has(1), has(2)})

		k, _ := makeKey(addr)
		require.NoError(t, m.m.Put(&k, &info{ID: MaxEndpoints}))
		require.NoError(t, m.Put(addr, Info{ID: 2}), "a damaged entry can be repaired")
	}

	// The frozen map refuses the deletion, as if the agent had been killed before it.
	require.NoError(t, m.m.Freeze())
	require.Error(t, m.Delete(netip.MustParseAddr("10.1.0.7")))
	copied, err := c.address(2, true)
	require.NoError(t, err)
	require.True(t, copied.IsUnspecified())
}

func TestTheKernelSeesOnePolicyWord(t *testing.T) {
	c, _ := newTestConfig(t)
	defer c.Close()
	r := c.NextRevision()
	if err := c.SetPolicy(5, 17, r); err != nil {
		t.Fatal(err)
	}
	var raw config
	if err := c.m.Lookup(uint32(5), &raw); err != nil || raw.Policy != uint64(r)<<32|17 {
		t.Fatalf("the kernel has %#x, %v", raw.Policy, err)
	}
	raw.FirstPacket = 12345
	if err := c.m.Put(uint32(5), &raw); err != nil {
		t.Fatal(err)
	}
	if at, err := c.FirstPacket(5); err != nil || at != 12345 {
		t.Errorf("first packet at %d, %v", at, err)
	}
	slot, rev, err := c.Policy(5)
	if err != nil || slot != 17 || rev != r {
		t.Errorf("policy %d/%d, %v", slot, rev, err)
	}
	if err := c.Clear(5); err != nil {
		t.Fatal(err)
	}
	at, _ := c.FirstPacket(5)
	if slot, rev, _ = c.Policy(5); slot != 0 || rev <= r || at != 0 {
		t.Errorf("cleared, but slot %d revision %d first packet %d", slot, rev, at)
	}
}

// A newer agent may have told the programs of more.
func TestFlagsOfOtherAgentsStay(t *testing.T) {
	c, _ := newTestConfig(t)
	defer c.Close()
	const later = flagsEnd<<1 | flagsEnd
	if err := c.m.Put(uint32(5), &config{Flags: later}); err != nil {
		t.Fatal(err)
	}
	for _, flags := range []Flags{FlagAudit, 0} {
		var raw config
		err := errors.Join(c.SetFlags(5, flags), c.m.Lookup(uint32(5), &raw))
		if got, err2 := c.Flags(5); err != nil || err2 != nil || got != flags || raw.Flags != later|flags {
			t.Errorf("%#x was set: %#x is read and %#x in the kernel, %v, %v", flags, got, raw.Flags, err, err2)
		}
	}
}

// The program writes the MAC beside the flags; neither loses the other.
func TestN29MACAndFlagsShareAWord(t *testing.T) {
	c, root := newTestConfig(t)
	raw := func() (v config) {
		t.Helper()
		if err := c.m.Lookup(uint32(5), &v); err != nil {
			t.Fatal(err)
		}
		return v
	}
	said := func(when string, audit bool, mac types.MAC) {
		t.Helper()
		got, err := c.MAC(5)
		flags, err2 := c.Flags(5)
		if v := raw(); err != nil || err2 != nil || flags != v.Flags || got != mac || v.MAC != mac || flags&FlagAudit != 0 != audit {
			t.Errorf("%s: flags %v, MAC %s, %v, %v, in the kernel %+v", when, flags, got, err, err2, v)
		}
	}
	made, learned := types.MAC{2, 0, 0, 0, 0, 1}, types.MAC{0xfe, 0xdc, 0xba, 0x98, 0x76, 0x54}
	said("at first", false, types.MAC{})
	steps := []struct {
		when string
		do   func() error
		want types.MAC
		on   bool
	}{
		{"adopted", func() error { return c.AdoptMAC(5, made) }, made, false},
		{"audit on", func() error { return c.SetFlags(5, FlagAudit) }, made, true},
		{"learned", func() error { v := raw(); v.MAC = learned; return c.m.Put(uint32(5), &v) }, learned, true},
		{"adopted again, as at a start", func() error { return c.AdoptMAC(5, made) }, learned, true},
		{"audit off", func() error { return c.SetFlags(5, 0) }, learned, false},
		{"another pod", func() error { return c.SetMAC(5, made) }, made, false},
		{"audit on again", func() error { return c.SetFlags(5, FlagAudit) }, made, true},
		{"cleared", func() error { return c.Clear(5) }, types.MAC{}, false},
		{"learned anew", func() error { v := raw(); v.MAC = learned; return c.m.Put(uint32(5), &v) }, learned, false},
	}
	for _, s := range steps {
		if err := s.do(); err != nil {
			t.Fatalf("%s: %v", s.when, err)
		}
		said(s.when, s.on, s.want)
	}
	c.Close()
	c, err := OpenOrCreateConfig(root)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	said("after a restart", false, learned)
}

func TestRevisionsNeverRepeatOverARestart(t *testing.T) {
	c, root := newTestConfig(t)
	if r := c.NextRevision(); r != 1 {
		t.Errorf("the first revision is %d", r)
	}
	if err := c.SetPolicy(MaxEndpoints-1, 3, 900); err != nil {
		t.Fatal(err)
	}
	c.Close()
	c, err := OpenOrCreateConfig(root)
	if err != nil {
		t.Fatal(err)
	}
	if r := c.NextRevision(); r != 901 {
		t.Errorf("after a restart the next revision is %d, want 901", r)
	}
	c.revision.Store(1<<32 - 2)
	if r := c.NextRevision(); r != 1 {
		t.Errorf("revision %d was given out where the counter begins anew", r)
	}
	c.Close()
	if err := c.SetPolicy(1, 1, 1); err == nil {
		t.Error("a closed configuration was written")
	}
	r, err := OpenConfig(root)
	if err != nil {
		t.Fatal(err)
	}
	if slot, rev, err := r.Policy(MaxEndpoints - 1); slot != 3 || rev != 900 || err != nil {
		t.Errorf("a second reader sees %d/%d, %v", slot, rev, err)
	}
	r.Close()
}

func TestIdsAndRevisionsOutsideAreRefused(t *testing.T) {
	c, _ := newTestConfig(t)
	defer c.Close()
	if err := c.SetPolicy(MaxEndpoints, 1, 1); err == nil || !strings.Contains(err.Error(), "4095") {
		t.Errorf("id outside: %v", err)
	}
	if err := c.SetPolicy(1, 1, 0); err == nil {
		t.Error("revision 0 was taken")
	}
}

func TestABumpKeepsTheSlotWhilePoliciesChange(t *testing.T) {
	c, _ := newTestConfig(t)
	defer c.Close()
	if err := c.SetPolicy(1, 1, c.NextRevision()); err != nil {
		t.Fatal(err)
	}
	const rounds = 2000
	var wg sync.WaitGroup
	wg.Go(func() {
		for i := range uint32(rounds) {
			if err := c.SetPolicy(1, i+1, c.NextRevision()); err != nil {
				t.Error(err)
			}
		}
	})
	wg.Go(func() {
		for range rounds {
			if err := c.BumpRevisions(); err != nil {
				t.Error(err)
			}
		}
	})
	wg.Wait()
	if slot, _, _ := c.Policy(1); slot != rounds {
		t.Errorf("a bump brought slot %d back, want %d", slot, rounds)
	}
	_, before, _ := c.Policy(1)
	if err := c.BumpRevisions(); err != nil {
		t.Fatal(err)
	}
	if _, after, _ := c.Policy(1); after <= before {
		t.Errorf("a bump changed revision %d to %d", before, after)
	}
	if slot, rev, _ := c.Policy(2); slot != 0 || rev != 0 {
		t.Errorf("an endpoint without policy got %d/%d", slot, rev)
	}
}

func newTestConfig(t *testing.T) (*Config, bpf.Root) {
	t.Helper()
	root := openRoot(t, testutils.Kernel(t))
	c, err := OpenOrCreateConfig(root)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.Remove(root.Map(ConfigName)) })
	return c, root
}

func openRoot(t *testing.T, env *testutils.Env) bpf.Root {
	t.Helper()
	root, err := bpf.OpenRoot(env.BPFRoot)
	if err != nil {
		t.Fatal(err)
	}
	return root
}
