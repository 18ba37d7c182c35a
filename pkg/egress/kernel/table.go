package kernel

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"github.com/google/nftables"

	"github.com/weirnet/weir/pkg/datapath/nft"
	"github.com/weirnet/weir/pkg/datapath/ruleset"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
)

const (
	tableName   = "inet " + Device
	selectedSet = "selected" // has the pods of all groups
	maxPods     = lxcmap.MaxEndpoints
)

var table = &nftables.Table{Family: nftables.TableFamilyINet, Name: Device}

// Rules returns what Weir's main table must know of the egress gateway.
func Rules(port uint16) ruleset.Egress {
	return ruleset.Egress{Device: Device, Port: port, Served: ofRemotePod}
}

func addressSet(name string, f nft.Family) *nftables.Set {
	return &nftables.Set{Table: table, Name: name + "_" + f.Name, KeyType: f.Type}
}

func (g Group) setName() string { return fmt.Sprint("pods_", g.Table()) }

// podSets returns the content of the sets that change with each pod, by name.
func (s *State) podSets() map[string][]netip.Addr {
	sets := map[string][]netip.Addr{selectedSet: nil}
	for _, g := range s.Groups {
		sets[g.setName()] = g.Pods
		sets[selectedSet] = append(sets[selectedSet], g.Pods...)
	}
	return sets
}

// hasRulesOf reports whether the tables of two states differ only in their podSets.
func (s *State) hasRulesOf(other *State) bool {
	sameRoutes := func(a, b Group) bool { return reflect.DeepEqual(a.Routes, b.Routes) }
	return reflect.DeepEqual(s.Network, other.Network) && reflect.DeepEqual(s.Translations, other.Translations) &&
		reflect.DeepEqual(s.Steering, other.Steering) && reflect.DeepEqual(s.Reserved, other.Reserved) &&
		slices.Equal(s.Named, other.Named) && slices.EqualFunc(s.Groups, other.Groups, sameRoutes)
}

// nftTable maintains the nftables table.
type nftTable struct {
	state   *State // in force; nil: not known
	listing string // of the kernel after the last write, without the podSets

	counted map[string]uint64 // by the rules that were replaced
}

// write changes only elements if it can, which is fast and keeps the counters.
func (t *nftTable) write(ctx context.Context, want *State) error {
	former := t.state
	t.state = nil
	if former != nil && want.hasRulesOf(former) && movePods(ctx, former, want) == nil {
		t.state = want
		return nil
	}

	counted := t.counters(ctx)
	if err := nft.Replace(ctx, table, want.fill); err != nil {
		return fmt.Errorf("write the nftables table %s: %w; the kernel needs nft_ct, nft_nat, nft_chain_nat and conntrack zones", tableName, err)
	}
	t.counted = counted

	listing, err := want.list(ctx)
	if listing != "" { // otherwise somebody has removed the table already
		t.state = want
		t.listing = listing
	}
	return err
}

func movePods(ctx context.Context, from, to *State) error {
	before := from.podSets()
	return nft.Commit(ctx, func(b *nft.Batch) {
		for name, now := range to.podSets() {
			for _, f := range nft.Families {
				b.AddElements(addressSet(name, f), f.Elements(without(now, before[name])))
				b.DeleteElements(addressSet(name, f), f.Elements(without(before[name], now)))
			}
		}
	})
}

func without(all, some []netip.Addr) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(all), func(a netip.Addr) bool { return slices.Contains(some, a) })
}

// list describes the kernel's table, apart from the elements of the podSets.
func (s *State) list(ctx context.Context) (string, error) {
	var leftOut []string
	for name := range s.podSets() {
		for _, f := range nft.Families {
			leftOut = append(leftOut, addressSet(name, f).Name)
		}
	}
	return nft.List(ctx, table, false, leftOut...)
}

// check reports whether somebody has changed the table. The next write then replaces it.
func (t *nftTable) check(ctx context.Context) (changed bool, err error) {
	if t.state == nil {
		return false, nil
	}
	listing, err := t.state.list(ctx)
	if err != nil {
		return false, err
	}

	changed = listing != t.listing
	err = nft.With(ctx, func(c nft.Conn) error {
		for name, want := range t.state.podSets() {
			has, err := readAddresses(c, name)
			if err != nil {
				return err
			}
			changed = changed || len(has) != len(want) || len(without(want, has)) > 0
		}
		return nil
	})
	if changed {
		t.state = nil
	}
	return changed, err
}

func readAddresses(c nft.Conn, name string) (addresses []netip.Addr, _ error) {
	for _, f := range nft.Families {
		elements, err := c.Elements(table, addressSet(name, f).Name)
		if err != nil {
			return nil, err
		}
		for _, e := range elements {
			addresses = append(addresses, addrOf(e.Key))
		}
	}
	return addresses, nil
}

// counters returns the packets that were counted so far, by the comment of their rule. Those that
// cannot be read are missing.
func (t *nftTable) counters(ctx context.Context) map[string]uint64 {
	sums := map[string]uint64{}
	maps.Copy(sums, t.counted)
	_ = nft.With(ctx, func(c nft.Conn) error {
		chains, err := c.Chains(table)
		for _, chain := range chains {
			inChain, _ := c.Counters(table.Name, chain.Name)
			for comment, packets := range inChain {
				sums[comment] += packets
			}
		}
		return err
	})
	return sums
}

func hasTable(ctx context.Context) (bool, error) {
	var tables []*nftables.Table
	err := nft.With(ctx, func(c nft.Conn) (err error) {
		tables, err = c.Tables()
		return err
	})
	if errors.Is(err, nft.ErrUnsupported) {
		return false, nil
	}
	return slices.ContainsFunc(tables, func(t *nftables.Table) bool { return t.Family == table.Family && t.Name == table.Name }), err
}
