package chained

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/bpf/linux"
)

// admitOnlyReplies imitates the policy agent of EKS for IPv4: two filters at priority 1 and handle 1, which end the
// chain. The pod gets packets only from the addresses that it has sent to.
func (n *node) admitOnlyReplies(p *pod) {
	const ipv4, protocolField, source, destination = 0x0008, 16, 26, 30
	asked, err := ebpf.NewMap(&ebpf.MapSpec{Type: ebpf.Hash, KeySize: 4, ValueSize: 4, MaxEntries: 64})
	require.NoError(n.t, err)
	defer func() { _ = asked.Close() }()
	filter := func(address int32, use ...asm.Instruction) asm.Instructions {
		return slices.Concat(asm.Instructions{
			asm.Mov.Reg(asm.R6, asm.R1), asm.LoadMem(asm.R0, asm.R1, protocolField, asm.Word), asm.JNE.Imm(asm.R0, ipv4, "pass"),
			asm.LoadAbs(address, asm.Word), asm.StoreMem(asm.RFP, -4, asm.R0, asm.Word),
			asm.LoadMapPtr(asm.R1, asked.FD()), asm.Mov.Reg(asm.R2, asm.RFP), asm.Add.Imm(asm.R2, -4),
		}, use, asm.Instructions{asm.Mov.Imm(asm.R0, int32(netlink.TC_ACT_OK)).WithSymbol("pass"), asm.Return()})
	}
	n.sh("tc qdisc replace dev %s clsact", p.HostLink)
	index, err := strconv.Atoi(linkIndex(n.t, n.Node(), p.HostLink))
	require.NoError(n.t, err)
	for parent, code := range map[uint32]asm.Instructions{
		netlink.HANDLE_MIN_INGRESS: filter(destination, asm.Mov.Reg(asm.R3, asm.R2), asm.Mov.Imm(asm.R4, 0), asm.FnMapUpdateElem.Call()),
		netlink.HANDLE_MIN_EGRESS:  filter(source, asm.FnMapLookupElem.Call(), asm.JNE.Imm(asm.R0, 0, "pass"), asm.Mov.Imm(asm.R0, int32(netlink.TC_ACT_SHOT)), asm.Return()),
	} {
		program, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.SchedCLS, Instructions: code})
		require.NoError(n.t, err)
		require.NoError(n.t, errors.Join(n.Node().Do(func() error {
			return netlink.FilterReplace(&netlink.BpfFilter{Fd: program.FD(), Name: "replies", DirectAction: true,
				FilterAttrs: netlink.FilterAttrs{LinkIndex: index, Parent: parent, Handle: 1, Priority: 1, Protocol: unix.ETH_P_ALL}})
		}), program.Close()))
	}
}

func TestServicesWorkBesideTheStatefulFiltersOfAnotherPlugin(t *testing.T) {
	n := startWithoutWeir(t, routed)
	n.Remove("policy.yaml")
	late := n.connect("shop", "late", "app=late")
	n.admitOnlyReplies(n.client)
	n.start()
	n.admitOnlyReplies(late)
	check := func(frontends []netip.Addr, server *streamServer) {
		for _, p := range []*pod{n.client, late} {
			since := time.Now()
			n.Eventually("Weir sees the flows of "+p.Name, func() bool {
				exchangeAll(t, server.open(p.Netns, frontends[:1], 80))
				return slices.ContainsFunc(n.flowsSince(since), func(e gen.Event) bool { return e.Source.Pod == "shop/"+p.Name && e.Destination.Service != "" })
			})
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			_, err := n.server.Netns.Dial(ctx, "tcp", netip.AddrPortFrom(p.Addrs[0], 1).String())
			cancel()
			require.True(t, os.IsTimeout(err), "the other filter must drop an unasked connection, but: %v", err)
		}
	}
	check(n.serverIPs, n.inside)
	n.restart("--chained-mode=enforce")
	check(n.outsideIPs, n.beyond)
	status, _ := n.runWeir("status")
	require.Equal(t, !linux.HasTCX(), strings.Contains(status, "stays in audit"), status)
}
