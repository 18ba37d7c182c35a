package attach

import (
	"net"
	"testing"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/testutils"
)

const handOn = -1 // TC_ACT_UNSPEC

type nodeProgram struct {
	counter
	number uint32
}

func (p nodeProgram) ID() uint32 { return p.number }

// oldDevice is a device of a node whose kernel has no TCX.
type oldDevice struct {
	t     *testing.T
	index int
	dir   string
	hits  *ebpf.Map // of all its programs

	fromOverlay, toOverlay, fromOutside, toOutside, uplink nodeProgram
}

func withoutTCX(t *testing.T, index int) *oldDevice {
	probe := hasTCX
	hasTCX = func() bool { return false }
	t.Cleanup(func() { hasTCX = probe })
	d := &oldDevice{t: t, index: index, hits: newHits(t)}
	d.restart()
	return d
}

// restart loads new programs and forgets all pins, like an agent on a second bpffs.
func (d *oldDevice) restart() {
	load := func(name string) nodeProgram {
		c := newCounter(d.t, name, d.hits, handOn)
		return nodeProgram{c, c.id(d.t)}
	}
	d.dir, d.uplink = d.t.TempDir(), load("weir_from_netdev")
	d.fromOverlay, d.toOverlay = load("weir_from_overlay"), load("weir_to_overlay")
	d.fromOutside, d.toOutside = load("weir_from_outside"), load("weir_to_outside")
}

// set attaches all programs, and returns whether SetUplink, SetOverlay and SetOutside changed something.
func (d *oldDevice) set() [3]bool {
	uplink, err := SetUplink(d.index, d.uplink)
	require.NoError(d.t, err)
	overlay, err := SetOverlay(d.index, d.fromOverlay, d.toOverlay)
	require.NoError(d.t, err)
	outside, err := SetOutside(d.dir, []int{d.index}, d.fromOutside, d.toOutside)
	require.NoError(d.t, err)
	return [3]bool{uplink, overlay, len(outside) > 0}
}

// running returns the programs of a hook's filters, in their order.
func (d *oldDevice) running(h hook) (ids []uint32) {
	all, err := listFilters(d.index, h)
	require.NoError(d.t, err)
	for _, f := range all {
		if b, ok := f.(*netlink.BpfFilter); ok {
			ids = append(ids, uint32(b.Id))
		}
	}
	return ids
}

func (d *oldDevice) requireOrder() {
	require.Equal(d.t, []uint32{d.fromOverlay.ID(), d.fromOutside.ID(), d.uplink.ID()}, d.running(ingress()))
	require.Equal(d.t, []uint32{d.toOutside.ID(), d.toOverlay.ID()}, d.running(egress()))
}

func TestFiltersOfTheNodeKeepTheirOrderThroughRestartAndRepair(t *testing.T) {
	testutils.Kernel(t)
	index, _ := veth(t)
	d := withoutTCX(t, index)
	for _, event := range []func(){func() {}, d.restart, func() { require.NoError(t, removeClsact(index)) }} {
		event()
		require.Equal(t, [3]bool{true, true, true}, d.set())
		require.Zero(t, d.set())
		d.requireOrder()
	}
	require.NoError(t, RemoveOutside(d.dir))
	require.Equal(t, [3]bool{false, false, true}, d.set())
	d.requireOrder()
	first, err := FromOverlay(index)
	require.NoError(t, err)
	require.Equal(t, []ebpf.ProgramID{ebpf.ProgramID(d.fromOverlay.ID())}, first)

	require.NoError(t, netlink.LinkDel(&netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Index: index}}))
	_, err = SetOutside(d.dir, nil, d.fromOutside, d.toOutside)
	require.NoError(t, err)
	require.Empty(t, pinnedIn(d.dir), "a deleted device is forgotten")
}

func TestEachPacketPassesEachFilterOnceDuringRestarts(t *testing.T) {
	testutils.Kernel(t)
	const loopback, programs = 1, 5
	require.NoError(t, netlink.LinkSetUp(&netlink.Dummy{LinkAttrs: netlink.LinkAttrs{Index: loopback}}))
	d := withoutTCX(t, loopback)
	d.set()
	socket, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9})
	require.NoError(t, err)
	defer func() { _ = socket.Close() }()
	const packets = 20000
	done := make(chan error, 1)
	go func() {
		var err error
		for i := 0; i < packets && err == nil; i++ {
			if _, err = socket.WriteTo([]byte{0}, socket.LocalAddr()); err == nil {
				_, err = socket.Read(make([]byte, 1))
			}
		}
		done <- err
	}()
	for range 20 {
		d.restart()
		d.set()
	}
	require.NoError(t, <-done)
	require.EqualValues(t, programs*packets, d.uplink.count(t))
}

func TestRemovingTheNodesFiltersLeavesThoseOfOthers(t *testing.T) {
	testutils.Kernel(t)
	index, _ := veth(t)
	d := withoutTCX(t, index)
	setAndRemove := func() {
		_, err := SetOutside(d.dir, []int{index}, d.fromOutside, d.toOutside)
		require.NoError(t, err)
		has, err := HasUplink(index)
		require.NoError(t, err)
		require.False(t, has, "the program of node ports is another one")
		_, err = SetUplink(index, d.uplink)
		require.NoError(t, err)
		require.NoError(t, RemoveOutsideFilters())
		has, err = HasUplink(index)
		require.NoError(t, err)
		require.True(t, has)
		require.NoError(t, RemoveUplink(index))
	}
	setAndRemove()
	require.False(t, hasClsact(t, index))

	other := newCounter(t, "other", d.hits, handOn)
	require.NoError(t, netlink.QdiscAdd(clsact(index)))
	require.NoError(t, netlink.FilterAdd(&netlink.BpfFilter{
		FilterAttrs: netlink.FilterAttrs{LinkIndex: index, Parent: ingress().parent, Handle: 1, Priority: priorityOutside, Protocol: unix.ETH_P_ALL},
		Fd:          other.FD(), Name: other.name, DirectAction: true,
	}))
	setAndRemove()
	require.Equal(t, []uint32{other.id(t)}, d.running(ingress()))
}

func TestAnIngressQdiscGetsNoEgressProgram(t *testing.T) {
	testutils.Kernel(t)
	index, _ := veth(t)
	d := withoutTCX(t, index)
	require.NoError(t, netlink.QdiscAdd(&netlink.Ingress{QdiscAttrs: clsact(index).QdiscAttrs}))
	_, err := SetOutside(d.dir, []int{index}, d.fromOutside, d.toOutside)
	require.ErrorContains(t, err, "replace that qdisc with clsact")
	require.Empty(t, d.running(ingress()))
}
