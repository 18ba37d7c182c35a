package filter

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nft"
	"github.com/weirnet/weir/pkg/datapath/xtables"
)

// tunnelComment and an end of the tunnel mark the rule that accepts packets to that end.
const tunnelComment = "weir:tunnel "

// input is a base chain that sees the packets to the node itself.
type input struct {
	place Chain // where the rules belong, if it drops by default
	ours  []tunnelRule
}

// tunnelRule is a rule of OpenTunnel.
type tunnelRule struct {
	chain Chain
	end   netip.AddrPort
	at    position // of a rule that is there
}

func (r tunnelRule) comment() string { return tunnelComment + r.end.String() }

// OpenTunnel makes each input chain that drops by default accept UDP to these ends of the tunnel, and removes
// Weir's rules for other ends. The rules stand right before the default, so that those of the administrator win.
// A chain that needs a rule and may not be changed, as one that firewalld has locked, is an error.
func OpenTunnel(ctx context.Context, ends []netip.AddrPort) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	chains, err := inputChains(ctx)
	for _, c := range chains {
		err = errors.Join(err, c.keep(ctx, ends))
	}
	return err
}

// TunnelRules describes the rules that OpenTunnel has left.
func TunnelRules(ctx context.Context) (out []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	chains, err := inputChains(ctx)
	for _, c := range chains {
		for _, r := range c.ours {
			out = append(out, fmt.Sprintf("rule of %s that accepts UDP to %s", r.chain, r.end))
		}
	}
	return out, err
}

// keep adds before it removes, so that a rule that moves leaves no gap.
func (c input) keep(ctx context.Context, ends []netip.AddrPort) error {
	place := c.place
	ends = slices.DeleteFunc(slices.Clone(ends), func(end netip.AddrPort) bool {
		return place.Drops == "" || !place.sees(netip.PrefixFrom(end.Addr(), 0))
	})
	isInTime := func(r tunnelRule) bool { return r.chain.Name == place.Name && r.at.number > place.after.number }

	for _, end := range ends {
		if slices.ContainsFunc(c.ours, func(r tunnelRule) bool { return r.end == end && isInTime(r) && r.at.number < place.before }) {
			continue
		}
		if err := (tunnelRule{chain: place, end: end}).add(ctx); err != nil {
			return fmt.Errorf("add a rule to %s: %w", place, err)
		}
	}

	// A rule behind the default stays while it is wanted, because iptables would remove the first of two equal rules.
	for _, r := range c.ours {
		if slices.Contains(ends, r.end) && isInTime(r) {
			continue
		}
		if err := r.remove(ctx); err != nil {
			return fmt.Errorf("remove a rule from %s: %w", r.chain, err)
		}
	}
	return nil
}

// add prefers the extension of iptables in that tool's table. An older iptables does not know
// the native match, and could save and restore the rule without its port.
func (r tunnelRule) add(ctx context.Context) error {
	c := r.chain
	if !c.Writable() {
		return errors.New(c.Obstacle())
	}
	if !c.nft() {
		return run(ctx, append([]string{c.Tool, "-w", "2", "-I", c.Name, strconv.Itoa(c.after.number + 1)}, r.words()...))
	}

	chain, f := c.inKernel(), nft.FamilyOf(r.end.Addr())
	insert := func(port nft.Exprs) error {
		return nft.Commit(ctx, func(b *nft.Batch) {
			b.Insert(chain, c.after.handle, r.comment(), nft.Meta(expr.MetaKeyL4PROTO).Is(unix.IPPROTO_UDP),
				f.Address(chain.Table, f.Destination).Is(r.end.Addr().AsSlice()...), port, nft.Accept)
		})
	}

	if c.Family != "inet" && c.Table == "filter" && c.base == "INPUT" {
		ports := &xt.Udp{SrcPorts: [2]uint16{0, math.MaxUint16}, DstPorts: [2]uint16{r.end.Port(), r.end.Port()}}
		if insert(nft.Exprs{&expr.Match{Name: "udp", Info: ports}}) == nil {
			return nil
		}
	}
	const offset, length = 2, 2 // of the destination port
	return insert(nft.Payload(expr.PayloadBaseTransportHeader, offset, length).Is(binaryutil.BigEndian.PutUint16(r.end.Port())...))
}

func (r tunnelRule) remove(ctx context.Context) error {
	if r.chain.nft() {
		return nft.Commit(ctx, func(b *nft.Batch) { b.Delete(r.chain.inKernel(), r.at.handle) })
	}
	return run(ctx, append([]string{r.chain.Tool, "-w", "2", "-D", r.chain.Name}, r.words()...))
}

// words is the rule for iptables.
func (r tunnelRule) words() []string {
	return []string{"-d", r.end.Addr().String(), "-p", "udp", "--dport", strconv.Itoa(int(r.end.Port())), "-m", "comment", "--comment", r.comment(), "-j", "ACCEPT"}
}

// inputChains reads those of both back ends. After an error, it still returns the ones that it has read.
func inputChains(ctx context.Context) (out []input, err error) {
	add := func(chain Chain, t table) error {
		c, err := t.readInput(chain)
		if err == nil {
			out = append(out, c)
		}
		return err
	}

	err = eachFilterChain(ctx, nftables.ChainHookInput, func(conn nft.Conn, chain Chain) error {
		return add(chain, nftTable(conn, chain.inKernel().Table, ""))
	})

	for _, family := range xtables.Families {
		chain := Chain{Tool: family.Tool, Family: family.Name, Name: "INPUT"}
		chains, failed := family.Read(legacyTable)
		if chains[chain.Name].Policy == xtables.Drop {
			chain.Drops = "policy"
		}
		err = errors.Join(err, failed, add(chain, legacyRules(chains, "")))
	}
	return out, err
}

func (t table) readInput(base Chain) (in input, _ error) {
	base.base = base.Name
	r := newReader(t, func(string) (int, error) { return 1, nil }) // a rule for an own address does no harm in a shared chain
	r.load(base.Name, false)
	for name, entries := range r.foreign {
		chain := base
		chain.Name = name
		r.foreign[name] = slices.DeleteFunc(entries, func(e entry) bool {
			text, isOurs := strings.CutPrefix(e.comment, tunnelComment)
			end, err := netip.ParseAddrPort(text)
			if !isOurs || err != nil {
				return false
			}
			in.ours = append(in.ours, tunnelRule{chain, end, e.at})
			return true
		})
	}

	if r.walk(base.Name, &accepts{}, 0) {
		base.Drops = "last rule"
	}
	if base.Table != firewalldTable { // its zones reject before its last chain is reached
		base = r.lastChain(base)
	}
	in.place = r.placeIn(base)
	return in, r.err
}
