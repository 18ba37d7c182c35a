package filter

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"

	"github.com/weirnet/weir/pkg/datapath/nft"
)

// Clients is a set of the kinds of packets between outside clients and the backends of Services.
// If the backend is on another node, they have no address of this node's pods, so each kind needs a rule.
type Clients uint8

// The kinds of packets.
const (
	// TranslatedByWeir has a mark, in both directions.
	TranslatedByWeir Clients = 1 << iota
	// markedByKubeProxy is the first packet of a connection.
	markedByKubeProxy
	// admittedEarlier is each further packet of a connection whose destination was translated. Netfilter
	// confirms a connection only after its first packet has passed, so this opens no translation of another program.
	admittedEarlier

	// TranslatedByKubeProxy is accepted by kube-proxy itself, but only in its own back end of iptables.
	TranslatedByKubeProxy = markedByKubeProxy | admittedEarlier
)

const (
	translatedMark = 0x0b000000 // MARK_TRANSLATED in bpf/lib/bridge.h
	markMask       = 0x0f000000
	kubeProxyMark  = 0x4000

	statusConfirmed = 1 << 3 // IPS_CONFIRMED
	statusDNAT      = 1 << 5 // IPS_DST_NAT
)

// clientMatch is the condition for one kind of Clients, in the forms of all back ends.
type clientMatch struct {
	kind  Clients
	words []string // of iptables

	extension string // of iptables, with its revision and data
	revision  uint32
	info      xt.Unknown

	load        nft.Exprs // in nftables, the loaded number must have the value under the mask
	mask, value uint32
}

var clientMatches = []clientMatch{
	markMatch(TranslatedByWeir, translatedMark, markMask),
	markMatch(markedByKubeProxy, kubeProxyMark, kubeProxyMark),
	{
		kind:      admittedEarlier,
		words:     []string{"-m", "conntrack", "--ctstate", "DNAT", "--ctstatus", "CONFIRMED"},
		extension: "conntrack", revision: 3, info: confirmedDNATInfo(),
		load: nft.Exprs{&expr.Ct{Key: expr.CtKeySTATUS, Register: 1}},
		mask: statusConfirmed | statusDNAT, value: statusConfirmed | statusDNAT,
	},
}

func hostOrder(n uint32) []byte { return binary.NativeEndian.AppendUint32(nil, n) }

func markMatch(kind Clients, value, mask uint32) clientMatch {
	return clientMatch{
		kind:      kind,
		words:     []string{"-m", "mark", "--mark", fmt.Sprintf("%#x/%#x", value, mask)},
		extension: "mark", revision: 1,
		info: slices.Concat(hostOrder(value), hostOrder(mask), make([]byte, 8)), // struct xt_mark_mtinfo1, padded
		load: nft.Meta(expr.MetaKeyMARK),
		mask: mask, value: value,
	}
}

// confirmedDNATInfo returns a struct xt_conntrack_mtinfo3, padded.
func confirmedDNATInfo() []byte {
	const (
		size         = 168
		flagsOffset  = 146
		stateOffset  = 150
		statusOffset = 152
		stateDNAT    = 1 << 7 // XT_CONNTRACK_STATE_DNAT
	)

	info := make([]byte, size)
	binary.NativeEndian.PutUint16(info[flagsOffset:], uint16(xt.ConntrackState|xt.ConntrackStatus))
	binary.NativeEndian.PutUint16(info[stateOffset:], stateDNAT)
	binary.NativeEndian.PutUint16(info[statusOffset:], statusConfirmed)
	return info
}

// match returns the condition for a single kind.
func (c Clients) match() clientMatch {
	return clientMatches[slices.IndexFunc(clientMatches, func(m clientMatch) bool { return m.kind == c })]
}

// With returns the state in which these packets of outside clients must pass too.
func (s State) With(clients Clients) State {
	s.Missing = slices.Clone(s.Missing)
	for _, c := range s.dropping {
		lacking := clients &^ c.accepts.clients
		if c.accepts.replies {
			lacking &^= admittedEarlier
		}

		for _, m := range clientMatches {
			if !c.accepts.everything && lacking&m.kind != 0 {
				s.Missing = append(s.Missing, Rule{Chain: c.chain, Clients: m.kind})
			}
		}
	}
	return s
}

// Drops reports whether a chain drops packets from or to a prefix beyond this node.
func (s State) Drops(chain Chain, p netip.Prefix) bool {
	return slices.ContainsFunc(s.dropping, func(c seen) bool {
		byAddress := accepts{from: c.accepts.from, to: c.accepts.to, everything: c.accepts.everything}
		passes := byAddress.holds(p, false) && byAddress.holds(p, true)
		return c.chain == chain && chain.sees(p) && !passes
	})
}

// PassesCallsFrom reports whether a chain passes the connections that the hosts of all these prefixes open.
func (s State) PassesCallsFrom(chain Chain, prefixes []netip.Prefix) bool {
	return slices.ContainsFunc(s.dropping, func(c seen) bool {
		isRefused := func(p netip.Prefix) bool { return chain.sees(p) && !(accepts{from: c.accepts.from}).holds(p, false) }
		return c.chain == chain && c.accepts.replies && !slices.ContainsFunc(prefixes, isRefused)
	})
}

// ofIPTables reports whether iptables-nft manages a chain of nftables.
func (c Chain) ofIPTables() bool {
	return c.Family != "inet" && c.base == "FORWARD" && slices.Contains(droppingLegacyTables, c.Table)
}

// acceptClients prefers the extension of iptables in that tool's table. An older iptables does not know
// the native match of a mark, and could save and restore the rule without its condition.
// With a native match of conntrack, it would refuse the whole table.
func (c Chain) acceptClients(ctx context.Context, m clientMatch) error {
	insert := func(condition nft.Exprs) error {
		return nft.Commit(ctx, func(b *nft.Batch) { b.Insert(c.inKernel(), c.after.handle, comment, condition, nft.Accept) })
	}

	if c.ofIPTables() {
		err := insert(nft.Exprs{&expr.Match{Name: m.extension, Rev: m.revision, Info: &m.info}})
		if err == nil || m.kind == admittedEarlier {
			return err
		}
	}
	return insert(m.load.And(hostOrder(m.mask)).Is(hostOrder(m.value)...))
}

// clientsOfExtension returns the packets that an extension of iptables matches; none if it is unknown.
func clientsOfExtension(name string, info []byte) Clients {
	for _, m := range clientMatches {
		if m.extension == name && bytes.Equal(m.info, info) {
			return m.kind
		}
	}
	return 0
}

// matchClients knows the conditions that acceptClients writes, and "ct status dnat", as firewalld has it.
func matchClients(conditions []expr.Any) Clients {
	if extension, ok := conditions[0].(*expr.Match); ok && len(conditions) == 1 {
		if info, ok := extension.Info.(*xt.Unknown); ok {
			return clientsOfExtension(extension.Name, *info)
		}
	}

	rest := conditions[1:]
	mask := take[*expr.Bitwise](&rest)
	compare := take[*expr.Cmp](&rest)
	if mask == nil || compare == nil || len(rest) > 0 {
		return 0
	}
	is := func(m clientMatch, op expr.CmpOp) bool {
		hasNumbers := bytes.Equal(mask.Mask, hostOrder(m.mask)) && bytes.Equal(compare.Data, hostOrder(m.value))
		return hasNumbers && compare.Op == op && loadsSame(conditions[0], m.load[0])
	}

	if is(clientMatch{load: admittedEarlier.match().load, mask: statusDNAT}, expr.CmpOpNeq) {
		return TranslatedByKubeProxy
	}
	for _, m := range clientMatches {
		if is(m, expr.CmpOpEq) {
			return m.kind
		}
	}
	return 0
}

// loadsSame reports whether two expressions load the same property of a packet or its connection, into any register.
func loadsSame(a, b expr.Any) bool {
	switch a := a.(type) {
	case *expr.Meta:
		other, ok := b.(*expr.Meta)
		return ok && a.Key == other.Key
	case *expr.Ct:
		other, ok := b.(*expr.Ct)
		return ok && a.Key == other.Key
	}
	return false
}
