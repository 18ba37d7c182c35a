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

// The comment of a rule is one of these, and then the fields of its Opening.
const (
	tunnelComment = "weir:tunnel "
	podsComment   = "weir:pods "
)

// Opening is a port of the node that the default of its firewall must not close.
type Opening struct {
	To netip.AddrPort
	// Links is how the names of the devices begin by which pods call the port, by TCP.
	// Empty: it is an end of the tunnel, which takes UDP from all devices.
	Links string
}

func (o Opening) comment() string {
	if o.Links == "" {
		return tunnelComment + o.To.String()
	}
	return podsComment + o.To.String() + " " + o.Links
}

// parseOpening reads the comment of a rule; false: the rule is another program's.
func parseOpening(comment string) (o Opening, ok bool) {
	words := append(strings.Fields(comment), "", "", "")
	to, err := netip.ParseAddrPort(words[1])
	o = Opening{To: to, Links: words[2]}
	return o, err == nil && o.comment() == comment
}

func (o Opening) protocol() (number byte, name string) {
	if o.Links == "" {
		return unix.IPPROTO_UDP, "udp"
	}
	return unix.IPPROTO_TCP, "tcp"
}

// input is a base chain that sees the packets to the node itself.
type input struct {
	place Chain // where the rules belong, if it drops by default
	ours  []inputRule
}

// inputRule is a rule of OpenPorts.
type inputRule struct {
	Opening
	chain Chain
	at    position // of a rule that is there
}

// OpenPorts makes each input chain that drops by default accept these openings, and removes
// Weir's rules for others. The rules stand right before the default, so that those of the administrator win.
// A chain that needs a rule and may not be changed, as one that firewalld has locked, is an error.
func OpenPorts(ctx context.Context, openings []Opening) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	chains, err := inputChains(ctx)
	for _, c := range chains {
		err = errors.Join(err, c.keep(ctx, openings))
	}
	return err
}

// InputRules describes the rules that OpenPorts has left.
func InputRules(ctx context.Context) (out []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	chains, err := inputChains(ctx)
	for _, c := range chains {
		for _, r := range c.ours {
			_, protocol := r.protocol()
			out = append(out, fmt.Sprintf("rule of %s that accepts %s to %s", r.chain, strings.ToUpper(protocol), r.To))
		}
	}
	return out, err
}

// keep adds before it removes, so that a rule that moves leaves no gap.
func (c input) keep(ctx context.Context, openings []Opening) error {
	place := c.place
	openings = slices.DeleteFunc(slices.Clone(openings), func(o Opening) bool {
		return place.Drops == "" || !place.sees(netip.PrefixFrom(o.To.Addr(), 0))
	})
	isInTime := func(r inputRule) bool { return r.chain.Name == place.Name && r.at.number > place.after.number }

	for _, o := range openings {
		if slices.ContainsFunc(c.ours, func(r inputRule) bool { return r.Opening == o && isInTime(r) && r.at.number < place.before }) {
			continue
		}
		if err := (inputRule{Opening: o, chain: place}).add(ctx); err != nil {
			return fmt.Errorf("add a rule to %s: %w", place, err)
		}
	}

	// A rule behind the default stays while it is wanted, because iptables would remove the first of two equal rules.
	for _, r := range c.ours {
		if slices.Contains(openings, r.Opening) && isInTime(r) {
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
func (r inputRule) add(ctx context.Context) error {
	c := r.chain
	if !c.Writable() {
		return errors.New(c.Obstacle())
	}
	if !c.nft() {
		return run(ctx, append([]string{c.Tool, "-w", "2", "-I", c.Name, strconv.Itoa(c.after.number + 1)}, r.words()...))
	}

	chain, f := c.inKernel(), nft.FamilyOf(r.To.Addr())
	protocol, name := r.protocol()
	var device nft.Exprs
	if r.Links != "" {
		device = nft.Meta(expr.MetaKeyIIFNAME).Is([]byte(r.Links)...)
	}
	insert := func(port nft.Exprs) error {
		return nft.Commit(ctx, func(b *nft.Batch) {
			b.Insert(chain, c.after.handle, r.comment(), device, nft.Meta(expr.MetaKeyL4PROTO).Is(protocol),
				f.Address(chain.Table, f.Destination).Is(r.To.Addr().AsSlice()...), port, nft.Accept)
		})
	}

	if c.Family != "inet" && c.Table == "filter" && c.base == "INPUT" {
		all, one := [2]uint16{0, math.MaxUint16}, [2]uint16{r.To.Port(), r.To.Port()}
		var ports xt.InfoAny = &xt.Udp{SrcPorts: all, DstPorts: one}
		if protocol == unix.IPPROTO_TCP {
			ports = &xt.Tcp{SrcPorts: all, DstPorts: one}
		}
		if insert(nft.Exprs{&expr.Match{Name: name, Info: ports}}) == nil {
			return nil
		}
	}
	const offset, length = 2, 2 // of the destination port
	return insert(nft.Payload(expr.PayloadBaseTransportHeader, offset, length).Is(binaryutil.BigEndian.PutUint16(r.To.Port())...))
}

func (r inputRule) remove(ctx context.Context) error {
	if r.chain.nft() {
		return nft.Commit(ctx, func(b *nft.Batch) { b.Delete(r.chain.inKernel(), r.at.handle) })
	}
	return run(ctx, append([]string{r.chain.Tool, "-w", "2", "-D", r.chain.Name}, r.words()...))
}

// words is the rule for iptables.
func (r inputRule) words() (words []string) {
	if r.Links != "" {
		words = []string{"-i", r.Links + "+"}
	}
	_, protocol := r.protocol()
	return append(words, "-d", r.To.Addr().String(), "-p", protocol, "--dport", strconv.Itoa(int(r.To.Port())),
		"-m", "comment", "--comment", r.comment(), "-j", "ACCEPT")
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
			o, isOurs := parseOpening(e.comment)
			if isOurs {
				in.ours = append(in.ours, inputRule{o, chain, e.at})
			}
			return isOurs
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
