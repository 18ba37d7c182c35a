package service

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/datapath/nft"
	"github.com/weirnet/weir/pkg/datapath/nldump"
)

var table = &nftables.Table{Family: nftables.TableFamilyINet, Name: "weir_sockets"}

// UDPRedirects keeps the rules. The zero value replaces those of a former agent at its first Update.
type UDPRedirects struct {
	written map[nfct.Tuple]netip.AddrPort // by the socket's tuple; not valid: it is refused
	listing string                        // of the kernel's table after the last write
}

// Update gives a rule to the sockets with these cookies, and to no others. backendsOf returns the
// backends of a socket's frontend that take new flows, and those that only keep theirs.
func (t *UDPRedirects) Update(
	ctx context.Context, cookies map[uint64]bool, backendsOf func(cookie uint64) (ready, draining []netip.AddrPort),
) error {
	sockets, err := connected(cookies)
	if err != nil {
		return err
	}

	if len(t.written) > 0 {
		if listing, err := nft.List(ctx, table, false); err != nil || listing != t.listing {
			t.written = nil // other software has changed the table
		}
	}

	before := t.written
	if before == nil && len(sockets) > 0 {
		before = presentBackends(sockets)
	}

	want := map[nfct.Tuple]netip.AddrPort{}
	for cookie, tuple := range sockets {
		switch ready, draining := backendsOf(cookie); {
		case slices.Contains(ready, before[tuple]), slices.Contains(draining, before[tuple]):
			want[tuple] = before[tuple]
		case len(ready) > 0:
			want[tuple] = ready[cookie%uint64(len(ready))]
		default:
			want[tuple] = netip.AddrPort{}
		}
	}

	if t.written != nil && maps.Equal(t.written, want) {
		return nil
	}
	if err := t.write(ctx, before, want); err != nil {
		return fmt.Errorf("write the table %s: %w", table.Name, err)
	}
	t.written = want
	return nil
}

// connected returns the tuples of the connected sockets that have one of the cookies.
func connected(cookies map[uint64]bool) (map[uint64]nfct.Tuple, error) {
	if len(cookies) == 0 {
		return nil, nil
	}

	end := func(ip net.IP, port uint16) netip.AddrPort {
		a, _ := netip.AddrFromSlice(ip)
		return netip.AddrPortFrom(a.Unmap(), port)
	}

	tuples := map[uint64]nfct.Tuple{}
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		sockets, err := nldump.Retry(func() ([]*netlink.Socket, error) { return netlink.SocketDiagUDP(family) })
		if err != nil {
			return nil, fmt.Errorf("list UDP sockets: %w", err)
		}
		for _, s := range sockets {
			cookie := uint64(s.ID.Cookie[1])<<32 | uint64(s.ID.Cookie[0])
			if cookies[cookie] && s.ID.DestinationPort != 0 {
				tuples[cookie] = nfct.Tuple{
					Protocol: unix.IPPROTO_UDP,
					From:     end(s.ID.Source, s.ID.SourcePort),
					To:       end(s.ID.Destination, s.ID.DestinationPort),
				}
			}
		}
	}
	return tuples, nil
}

// write replaces the rules in the kernel. It then makes netfilter forget the flows whose rule has changed, because only a
// first packet meets the rules.
func (t *UDPRedirects) write(ctx context.Context, before, want map[nfct.Tuple]netip.AddrPort) (err error) {
	if len(want) == 0 {
		err = RemoveUDPRedirects(ctx)
	} else if err = nft.Commit(ctx, func(b *nft.Batch) { addRules(b, want) }); err == nil {
		t.listing, err = nft.List(ctx, table, false)
	}
	if err != nil || len(want)+len(before) == 0 {
		return err
	}

	return nfct.With(func(flows nfct.Table) (err error) {
		for _, tuple := range slices.AppendSeq(slices.Collect(maps.Keys(want)), maps.Keys(before)) {
			if want[tuple] != before[tuple] {
				err = errors.Join(err, flows.Delete(tuple))
			}
		}
		return err
	})
}

// presentBackends returns where netfilter leads the sockets now. A flow that stays still gets its backend's datagrams.
func presentBackends(sockets map[uint64]nfct.Tuple) map[nfct.Tuple]netip.AddrPort {
	backends := map[nfct.Tuple]netip.AddrPort{}
	for _, tuple := range sockets {
		backends[tuple] = netip.AddrPort{}
	}
	_ = nfct.Each(func(e nfct.Entry) { // after an error, the other flows are forgotten
		if _, ok := backends[e.Original]; ok {
			backends[e.Original] = e.Reply.From
		}
	})
	return backends
}

func addRules(b *nft.Batch, redirects map[nfct.Tuple]netip.AddrPort) {
	b.FlushTable(b.AddTable(table))
	refuse := b.AddChain(&nftables.Chain{
		Table:    table,
		Name:     "refuse",
		Type:     nftables.ChainTypeFilter,
		Hooknum:  nftables.ChainHookOutput,
		Priority: nftables.ChainPriorityMangle,
	})
	redirect := b.AddChain(&nftables.Chain{
		Table:    table,
		Name:     "redirect",
		Type:     nftables.ChainTypeNAT,
		Hooknum:  nftables.ChainHookOutput,
		Priority: nftables.ChainPriorityNATDest,
	})

	port := func(end netip.AddrPort) []byte { return binaryutil.BigEndian.PutUint16(end.Port()) }
	for socket, backend := range redirects {
		f := nft.FamilyOf(socket.To.Addr())
		match := slices.Concat(
			nft.Meta(expr.MetaKeyL4PROTO).Is(unix.IPPROTO_UDP),
			nft.Payload(expr.PayloadBaseTransportHeader, 0, 4).Is(append(port(socket.From), port(socket.To)...)...),
			f.Address(table, f.Source).Is(socket.From.Addr().AsSlice()...),
			f.Address(table, f.Destination).Is(socket.To.Addr().AsSlice()...),
		)

		if !backend.IsValid() {
			b.Append(refuse, "", match, nft.Drop) // on this hook, the sender gets an error
			continue
		}
		b.Append(redirect, "", match, nft.Exprs{
			&expr.Immediate{Register: 1, Data: backend.Addr().AsSlice()},
			&expr.Immediate{Register: 2, Data: port(backend)},
			&expr.NAT{Type: expr.NATTypeDestNAT, Family: uint32(f.Proto), RegAddrMin: 1, RegProtoMin: 2},
		})
	}
}

// RemoveUDPRedirects deletes the table, if there is one.
func RemoveUDPRedirects(ctx context.Context) error {
	listing, err := nft.List(ctx, table, false)
	if errors.Is(err, nft.ErrUnsupported) || (err == nil && listing == "") {
		return nil
	}
	return nft.Commit(ctx, func(b *nft.Batch) { b.DelTable(b.AddTable(table)) })
}
