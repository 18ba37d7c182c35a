package nft

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// List describes a table, or all for the zero table, in the kernel's terms. It is empty if there
// is no table. Without state (counters, and the elements of dynamic sets), packets do not change it.
// The elements of the sets in leftOut are not listed.
func List(ctx context.Context, only *nftables.Table, state bool, leftOut ...string) (string, error) {
	var b strings.Builder
	err := With(ctx, func(c Conn) error {
		tables, err := c.Tables()
		for _, t := range tables {
			if only.Name != "" && (t.Name != only.Name || t.Family != only.Family) {
				continue
			}

			fmt.Fprintf(&b, "table %s family %d flags %d\n", t.Name, t.Family, t.Flags)
			if err := c.listChains(&b, t, state); err != nil {
				return err
			}
			if err := c.listSets(&b, t, state, leftOut); err != nil {
				return err
			}
		}
		return err
	})
	return b.String(), err
}

func (c Conn) listChains(b *strings.Builder, t *nftables.Table, state bool) error {
	chains, err := c.Chains(t)
	for _, chain := range chains {
		fmt.Fprintf(b, "  chain %s\n", chain.Name)
		if chain.Hooknum != nil {
			fmt.Fprintf(b, "    type %s hook %d priority %d policy %d\n", chain.Type, *chain.Hooknum, *chain.Priority, *chain.Policy)
		}

		rules, err := c.Rules(t, chain.Name)
		if err != nil {
			return err
		}
		for _, r := range rules {
			b.WriteString("    ")
			for _, e := range r.Exprs {
				if state || e.Name != "counter" {
					fmt.Fprintf(b, "[%s %s] ", e.Name, e.fields())
				}
			}
			b.WriteString(r.Comment + "\n")
		}
	}
	return err
}

func (e Expr) fields() string {
	switch d := e.Decoded.(type) {
	case nil:
		return fmt.Sprintf("%#x", e.data)
	case *expr.Cmp:
		return fmt.Sprintf("Op:%d Register:%d %#x", d.Op, d.Register, d.Data)
	case *expr.Bitwise:
		return fmt.Sprintf("Register:%d to %d & %#x ^ %#x", d.SourceRegister, d.DestRegister, d.Mask, d.Xor)
	}
	return strings.Trim(fmt.Sprintf("%+v", e.Decoded), "&{}")
}

func (c Conn) listSets(b *strings.Builder, t *nftables.Table, state bool, leftOut []string) error {
	sets, err := c.Sets(t)
	for _, s := range sets {
		fmt.Fprintf(b, "  set %s\n", s.Name)
		if (s.Dynamic && !state) || slices.Contains(leftOut, s.Name) {
			continue
		}

		elements, err := c.Elements(t, s.Name)
		if err != nil {
			return err
		}
		var lines []string
		for _, e := range elements {
			lines = append(lines, fmt.Sprintf("    %#x end:%t %#x\n", e.Key, e.IntervalEnd, e.Val))
		}
		slices.Sort(lines)
		b.WriteString(strings.Join(lines, ""))
	}
	return err
}
