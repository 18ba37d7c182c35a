package simulate

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/testutils/testmode"
)

func histories() (n, probes int) {
	if testmode.Long() {
		return 1000, 10_000
	}
	return 80, 1500
}

// history is a random world, the same after one to three edits, and their comparison.
type history struct {
	dice
	old, now World
	*differ
}

func newHistory(t *testing.T, seed int) history {
	h := history{dice: newDice(seed)}
	h.old = h.world()
	h.now = h.edit(h.old)
	for range pick(h.dice, 0, 0, 1, 2) {
		h.now = h.edit(h.now)
	}
	old, err := New(h.old, nil)
	require.NoError(t, err)
	now, err := New(h.now, nil)
	require.NoError(t, err)
	h.differ = newDiffer(old, now, Query{})
	return h
}

// holds reads a name of the output as a person would, and reports whether it covers an address.
func (g *grouping) holds(name string, a netip.Addr) bool {
	e, known := g.clusters[0].ends[a]
	if known {
		apart := e.Name + "[" + a.String() + "]"
		if slices.ContainsFunc(g.groups, func(g *group) bool { return slices.Contains(g.names, apart) }) {
			return name == apart
		}
		return name == e.Name
	}
	in := func(text string) bool {
		p, err := netip.ParsePrefix(text)
		return text == target.World || err == nil && p.Contains(a)
	}
	block, except, _ := strings.Cut(strings.TrimSuffix(name, ")"), " (except ")
	return in(block) && !slices.ContainsFunc(strings.Split(except, ", "), in)
}

func (g *grouping) anyHolds(names []string, a netip.Addr) bool {
	return slices.ContainsFunc(names, func(name string) bool { return g.holds(name, a) })
}

// check returns the first probe on which a difference and the oracle disagree.
func (h history) check(d Difference, probes int) error {
	old, now := oracleOf(h.old), oracleOf(h.now)
	for range probes {
		p := h.probe(h.old)
		was, is, k := old(p).Allowed(), now(p).Allowed(), keyOf(p.Proto, p.Port)
		i := slices.IndexFunc(d.Changes, func(c Change) bool {
			return (c.Family == "" || c.Family == End{Addr: p.Src}.family().String()) &&
				c.Ports.overlaps(portRange{k, k + 1}) && h.anyHolds(c.From, p.Src) && h.anyHolds(c.To, p.Dst)
		})
		if listed := i >= 0; listed != (was != is) || listed && is != (d.Changes[i].New.Verdict == "allow") {
			return fmt.Errorf("%+v: the oracle allowed it: %v, and allows it: %v; listed are %+v", p, was, is, d.Changes)
		}
	}
	return nil
}

// In particular, "nothing differs" means that the oracle gives the same verdicts.
func TestDiffListsExactlyTheConnectionsOnWhichTheOracleChanges(t *testing.T) {
	n, probes := histories()
	same := 0
	for seed := range n {
		h := newHistory(t, seed)
		d, err := h.run()
		require.NoError(t, err)
		require.NoError(t, h.check(d, probes), "history %d", seed)
		for _, c := range d.Changes {
			require.True(t, len(c.Old.Rules) > 0 && len(c.New.Rules) > 0, "history %d names no rule: %+v", seed, c)
		}
		same += bit(d.Empty())
	}
	t.Logf("nothing differs in %d of %d histories, with %d probes each", same, n, probes)
	require.InDelta(t, 0.5, float64(same)/float64(n), 0.3, "both answers must be frequent")
}

func TestTheOracleNoticesAFalseNothingDiffers(t *testing.T) {
	leaveOut := func(gone func(*group) bool) func(*differ) {
		return func(d *differ) { d.groups = slices.DeleteFunc(d.groups, gone) }
	}
	eachClass := func(spoil func(*class)) func(*differ) {
		return func(d *differ) {
			for _, c := range d.clusters {
				for _, class := range c.classes {
					spoil(class)
				}
			}
		}
	}
	for name, plant := range map[string]func(*differ){
		"the world is not split":    leaveOut(func(g *group) bool { return g.regions != nil && !g.isWorld() }),
		"nodes are left out":        leaveOut(func(g *group) bool { return g.kin == "n1" || g.kin == "n2" }),
		"changed pods go unnoticed": eachClass(func(c *class) { c.traits = 0 }),
		"changed rules go unnoticed": eachClass(func(c *class) {
			if c.Pod {
				c.rules[0].meaning = 0
			}
		}),
		"ports are not split": eachClass(func(c *class) {
			for i := 0; c.Pod && i < len(c.rules[0].selectors); i++ {
				c.rules[0].selectors[i].ports = nil
			}
		}),
		"IPv6 is left out": func(d *differ) {
			for _, g := range d.groups {
				g.destination[ipv6] = false
			}
		},
	} {
		noticed := false
		for seed := 0; seed < 1000 && !noticed; seed++ {
			h := newHistory(t, seed)
			plant(h.differ)
			d, err := h.run()
			require.NoError(t, err)
			if noticed = d.Empty() && h.check(d, 1500) != nil; noticed {
				t.Logf("%s: noticed in history %d", name, seed)
			}
		}
		require.True(t, noticed, name)
	}
}

// No port is declared, so the table must answer every probe, by way of its legend.
func TestATableAnswersAsTheOracleDoes(t *testing.T) {
	n, _ := histories()
	for seed := range n {
		d := newDice(seed)
		w := d.world()
		c, err := New(w, nil)
		require.NoError(t, err)
		tables, err := c.Tables(Query{}, func(string) []Port { return nil })
		require.NoError(t, err)
		table, g, judge := tables[0], newGrouping(Query{}, false, c), oracleOf(w)
		covers := func(name string, a netip.Addr) bool {
			if i := slices.IndexFunc(table.Groups, func(g Group) bool { return g.Name == name }); i >= 0 {
				return g.anyHolds(table.Groups[i].Members, a)
			}
			return g.holds(name, a)
		}
		for range 100 {
			p := d.probe(w)
			row := slices.IndexFunc(table.Rows, func(r Row) bool { return covers(r.Name, p.Src) })
			column := slices.IndexFunc(table.Destinations, func(name string) bool { return covers(name, p.Dst) })
			require.True(t, row >= 0 && column >= 0, "world %d, %+v: %+v", seed, p, table)
			exact := false
			for ; ; column++ {
				ports, proto, own := strings.Cut(table.Columns[column][len(table.Destinations[column])+1:], "/")
				first, last := 0, 65535
				if read, _ := fmt.Sscanf(ports, "%d-%d", &first, &last); read == 1 {
					last = first
				}
				if exact = proto == p.Proto.String() && first <= int(p.Port) && int(p.Port) <= last; exact || !own {
					break
				}
			}
			cell, v := table.Rows[row].Cells[column], judge(p)
			got := cell[bit(p.Src.Is6())*(len(cell)-1)]
			if got == Nothing || (got == Allowed) != v.Allowed() || exact && got != Letter(v.Egress.Verdict, v.Ingress.Verdict) {
				t.Fatalf("world %d, %+v: %s -> %s is %s, the oracle says %+v", seed, p, table.Rows[row].Name, table.Columns[column], cell, v)
			}
		}
	}
}

func TestMapStatesAndExplanationsAgreeWithTheOracleWhereverTheAPIServerIs(t *testing.T) {
	for seed := range 300 {
		d := newDice(seed)
		w := d.world()
		w.Policies[0].Rules[0].Peers = []types.Peer{{Labels: new(labels.Equals(labels.Reserved(labels.NameKubeAPIServer)))}}
		c, err := New(w, nil)
		require.NoError(t, err)
		judge := oracleOf(w)
		for range 40 {
			p := d.probe(w)
			from, to, want := c.End(p.Src), c.End(p.Dst), judge(p).Allowed()
			egress, ingress, err := c.Decide(from, to, p.Proto, p.Port)
			require.NoError(t, err)
			require.Equal(t, want, egress.Verdict == types.Allow && ingress.Verdict == types.Allow, "world %d, %+v", seed, p)
			q := c.Question(from, to)
			q.Proto, q.Port, q.Policies = p.Proto, p.Port, nil
			require.Equal(t, want, explain.Explain(c.Index, q).Verdict == types.Allow, "world %d, %+v", seed, p)
		}
	}
}
