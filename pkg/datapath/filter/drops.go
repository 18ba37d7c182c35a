package filter

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/datapath/nft"
	"github.com/weirnet/weir/pkg/datapath/xtables"
)

var (
	// forwardingHooks are those that a forwarded packet passes, with their chains in iptables.
	forwardingHooks = map[nftables.ChainHook]string{
		unix.NF_INET_PRE_ROUTING:  "PREROUTING",
		unix.NF_INET_FORWARD:      "FORWARD",
		unix.NF_INET_POST_ROUTING: "POSTROUTING",
	}

	// droppingLegacyTables lacks nat, in which iptables refuses a drop.
	droppingLegacyTables = []string{"raw", "mangle", legacyTable, "security"}

	// kubeProxyChains are those to which kube-proxy jumps from these hooks, in its modes iptables and ipvs.
	// Other programs, such as kube-router, use the same prefix.
	kubeProxyChains = []string{"KUBE-FORWARD", "KUBE-SERVICES", "KUBE-EXTERNAL-SERVICES", "KUBE-PROXY-FIREWALL", "KUBE-POSTROUTING"}

	// decidingTargets take a packet away from its chain, or leave its verdict to a program.
	decidingTargets = []string{xtables.Queue, "NFQUEUE", "SYNPROXY", "TARPIT"}
)

// PodTraffic describes the packets between the pods of this node and those of other nodes, or its own.
type PodTraffic struct {
	Local, Remote []netip.Prefix
	PodLinks      string   // how the names of the pods' links begin
	Uplinks       []string // the devices that lead to other nodes; none: Remote is Local
}

// FindDrop names a rule that could drop such a packet, and that is neither kube-proxy's nor Weir's; empty: there is none.
// A chain's policy is no rule. The families bridge and netdev do not count, because they see no routed packets.
func FindDrop(ctx context.Context, traffic PodTraffic) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	found, err := traffic.findInNft(ctx)
	if found != "" || err != nil {
		return found, err
	}
	return traffic.findInLegacy()
}

func (p PodTraffic) findInNft(ctx context.Context) (found string, err error) {
	err = nft.With(ctx, func(conn nft.Conn) error {
		chains, err := conn.Chains(&nftables.Table{})
		if err != nil {
			return err
		}

		for _, c := range chains {
			base := Chain{Tool: "nft", Family: familyName(c.Table), Table: c.Table.Name, Name: c.Name}
			if base.Family == "" || c.Hooknum == nil || forwardingHooks[*c.Hooknum] == "" || !isForeignTable(base.Table) {
				continue
			}
			found, err = p.findFrom(base, nftTable(conn, c.Table, p.PodLinks))
			if found != "" || err != nil {
				return err
			}
		}
		return nil
	})
	if errors.Is(err, nft.ErrUnsupported) {
		return "", nil
	}
	return found, err
}

func isForeignTable(name string) bool {
	return name != "kube-proxy" && !isOwnTable(name)
}

func (p PodTraffic) findInLegacy() (string, error) {
	for _, family := range xtables.Families {
		for _, name := range droppingLegacyTables {
			chains, err := family.Read(name)
			if err != nil {
				return "", err
			}

			for _, hook := range slices.Sorted(maps.Values(forwardingHooks)) {
				base := Chain{Tool: family.Tool + " -t " + name, Family: family.Name, Name: hook}
				if found, err := p.findFrom(base, legacyRules(chains, p.PodLinks)); found != "" || err != nil {
					return found, err
				}
			}
		}
	}
	return "", nil
}

// findFrom follows both directions of each pool through a base chain.
func (p PodTraffic) findFrom(base Chain, rules table) (string, error) {
	for _, pool := range p.Local {
		if !base.sees(pool) {
			continue
		}

		for _, inbound := range []bool{false, true} {
			s := search{PodTraffic: p, rules: rules, pool: pool, inbound: inbound, known: map[string]fate{}}
			result, err := s.follow(base.Name)
			if err != nil {
				return "", err
			}
			if result.number > 0 {
				base.Name = result.chain
				return fmt.Sprintf("rule %d of %s", result.number, base), nil
			}
		}
	}
	return "", nil
}

// search follows the packets of one pool in one direction through a table.
type search struct {
	PodTraffic
	rules   table
	pool    netip.Prefix
	inbound bool            // the packets go to the pool
	known   map[string]fate // by chain
}

// fate is what a chain does to the packets of a search.
type fate struct {
	chain    string // of the first rule that could drop one
	number   int    // of that rule; 0: there is none
	accepted bool   // all are, so none comes back to the calling chain
}

func (s search) follow(chain string) (fate, error) {
	if f, ok := s.known[chain]; ok || slices.Contains(kubeProxyChains, chain) {
		return f, nil
	}

	s.known[chain] = fate{} // a table that changes meanwhile can seem to have a loop
	f, err := s.walk(chain)
	s.known[chain] = f
	return f, err
}

func (s search) walk(chain string) (fate, error) {
	rules, err := s.rules(chain)
	if err != nil {
		return fate{}, err
	}

	someReturn := false
	for i, e := range rules {
		if slices.ContainsFunc(e.needs, s.neverMeets) {
			continue
		}
		if e.mayDrop || e.verdict.Kind == expr.VerdictDrop {
			return fate{chain: chain, number: i + 1}, nil
		}

		f := fate{accepted: e.verdict.Kind == expr.VerdictAccept}
		if e.verdict.Chain != "" {
			f, err = s.follow(e.verdict.Chain)
			if f.number > 0 || err != nil {
				return f, err
			}
		}

		returns := !f.accepted && (e.verdict.Kind == expr.VerdictReturn || e.verdict.Kind == expr.VerdictGoto)
		someReturn = someReturn || returns
		if (f.accepted || returns) && e.matches.holds(s.pool, s.inbound) {
			return fate{accepted: !someReturn}, nil
		}
	}
	return fate{}, nil
}

// neverMeets reports whether a condition is known to match no packet of the search.
func (s search) neverMeets(condition accepts) bool {
	ofPool, ofOthers := condition.from, condition.to
	if s.inbound {
		ofPool, ofOthers = ofOthers, ofPool
	}

	switch {
	case len(ofPool) > 0:
		return !ofPool[0].Overlaps(s.pool)
	case len(ofOthers) > 0:
		return ofOthers[0].Addr().Is4() != s.pool.Addr().Is4() || !slices.ContainsFunc(s.Remote, ofOthers[0].Overlaps)
	case len(condition.devices) == 0:
		return false
	}

	// The name may be that of a wildcard.
	device := condition.devices[0]
	name := strings.TrimSuffix(device.Device, "+")
	if device.To == s.inbound || len(s.Uplinks) == 0 {
		return !strings.HasPrefix(name, s.PodLinks) && !strings.HasPrefix(s.PodLinks, name)
	}
	return !slices.ContainsFunc(s.Uplinks, func(uplink string) bool { return strings.HasPrefix(uplink, name) })
}

// matchEach returns what match knows of each comparison of a rule.
func matchEach(conditions []expr.Any, family nftables.TableFamily, podLinks string) (each []accepts) {
	start := 0
	for i, e := range conditions {
		switch e := e.(type) {
		case *expr.Lookup:
			start = i + 1
		case *expr.Cmp:
			// In the family inet, this comparison precedes that of an address.
			if meta, ok := conditions[start].(*expr.Meta); ok && meta.Key == expr.MetaKeyNFPROTO && e.Op == expr.CmpOpEq {
				family = nftables.TableFamily(e.Data[0])
			}
			each = append(each, match(conditions[start:i+1], family, podLinks))
			start = i + 1
		}
	}
	return each
}

// decidesElsewhere reports whether an expression takes the verdict from a map or from a program.
func decidesElsewhere(e nft.Expr) bool {
	if lookup, ok := e.Decoded.(*expr.Lookup); ok {
		return lookup.IsDestRegSet && lookup.DestRegister == unix.NFT_REG_VERDICT
	}
	return e.Name == "queue" || e.Name == "synproxy" || slices.Contains(decidingTargets, strings.TrimPrefix(e.Name, "xt "))
}
