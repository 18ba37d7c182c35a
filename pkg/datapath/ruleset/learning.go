package ruleset

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nft"
	"github.com/weirnet/weir/pkg/types"
)

const (
	markMask      = 0x0f000000 // MARK_MASK
	markNeighbour = 0x0d000000 // MARK_NEIGHBOUR in bpf/lib/uplink.h
	markBypassed  = 0x07000000 // MARK_BYPASSED in bpf/lib/bypass.h

	dropsSize    = 256 // for each family
	dropsTimeout = 15 * time.Second
)

// Learning lets the caller find further Owners, by probes of the sources that Drops returns.
type Learning struct {
	EchoTag uint32       // the ICMP identifier and sequence number of probes; 0: no learning
	Targets []netip.Addr // of this node; probes may reach them with any source
}

// Drop has the addresses of a packet that failed the check of sources.
type Drop struct{ Source, Destination netip.Addr }

// probe matches the requests or the replies of probes.
func (l Learning) probe(f nft.Family, reply bool) nft.Exprs {
	protocol := byte(unix.IPPROTO_ICMPV6)
	kinds := map[bool]byte{false: 128, true: 129}
	if f.Proto == nftables.TableFamilyIPv4 {
		protocol = unix.IPPROTO_ICMP
		kinds = map[bool]byte{false: 8, true: 0}
	}

	const typeOffset, tagOffset = 0, 4 // in an echo header
	return slices.Concat(
		nft.Meta(expr.MetaKeyL4PROTO).Is(protocol),
		nft.Payload(expr.PayloadBaseTransportHeader, typeOffset, 1).Is(kinds[reply]),
		nft.Payload(expr.PayloadBaseTransportHeader, tagOffset, 4).Is(netOrder.PutUint32(l.EchoTag)...),
	)
}

// learning adds the rules for packets that come from no known owner.
func (b *builder) learning(c *nftables.Chain, l Learning, guarded map[nft.Family]nft.Exprs) {
	marked := nft.Meta(expr.MetaKeyMARK).And(hostOrder.PutUint32(markMask)).Is(hostOrder.PutUint32(markNeighbour)...)
	b.Append(c, "new MAC of a node", marked, nft.Accept)
	for _, a := range l.Targets {
		f := nft.FamilyOf(a)
		b.Append(c, "probe", destination(f).Is(a.AsSlice()...), l.probe(f, false), nft.Accept)
	}

	for _, f := range nft.Families {
		drops := &nftables.Set{
			Table:      table,
			Name:       "drops_" + f.Name,
			KeyType:    nftables.MustConcatSetType(f.Type, f.Type),
			Dynamic:    true,
			HasTimeout: true,
			Timeout:    dropsTimeout,
			Size:       dropsSize,
		}
		b.Set(drops, nil)

		// This rule has no verdict, because a full set ends it.
		b.Append(c, "", source(f), guarded[f], nft.Payload(expr.PayloadBaseNetworkHeader, f.Source, f.Type.Bytes), nft.Exprs{
			&expr.Payload{
				DestRegister: unix.NFT_REG32_00 + f.Type.Bytes/4,
				Base:         expr.PayloadBaseNetworkHeader,
				Offset:       f.Destination,
				Len:          f.Type.Bytes,
			},
			&expr.Dynset{SrcRegKey: unix.NFT_REG_1, SetName: drops.Name, SetID: drops.ID, Operation: unix.NFT_DYNSET_OP_ADD},
		})
	}
}

// Drops returns some of the drops of the last seconds, since the last Apply with Learning.
func Drops(ctx context.Context) (out []Drop, err error) {
	err = readFamilies(ctx, func(c nft.Conn, f nft.Family) error {
		elements, err := c.Elements(table, "drops_"+f.Name)
		for _, e := range elements {
			from, _ := netip.AddrFromSlice(e.Key[:len(e.Key)/2])
			to, _ := netip.AddrFromSlice(e.Key[len(e.Key)/2:])
			out = append(out, Drop{from, to})
		}
		return err
	})
	return out, err
}

// Owners returns the owners that the kernel's table has.
func Owners(ctx context.Context) (out []Owner, err error) {
	err = readFamilies(ctx, func(c nft.Conn, f nft.Family) error {
		sets, err := c.Sets(table)
		for _, s := range sets {
			var length int
			if _, other := fmt.Sscanf(s.Name, "owners_"+f.Name+"_%d", &length); other != nil {
				continue
			}

			elements, err := c.Elements(table, s.Name)
			if err != nil {
				return err
			}
			for _, e := range elements {
				// A key has the address, the padded MAC if there is one, and the link's index.
				if link := len(e.Key) - 4; link >= int(f.Type.Bytes) {
					var mac types.MAC
					copy(mac[:], e.Key[f.Type.Bytes:link])
					addr, _ := netip.AddrFromSlice(e.Key[:f.Type.Bytes])
					out = append(out, Owner{netip.PrefixFrom(addr, length), int(hostOrder.Uint32(e.Key[link:])), mac})
				}
			}
		}
		return err
	})
	return out, err
}

func readFamilies(ctx context.Context, read func(nft.Conn, nft.Family) error) error {
	err := nft.With(ctx, func(c nft.Conn) error { return errors.Join(read(c, nft.Families[0]), read(c, nft.Families[1])) })
	if errors.Is(err, nft.ErrUnsupported) {
		return nil
	}
	return err
}
