package simulate

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Risk says how dangerous a change is; the lowest is the most dangerous.
type Risk int

// The risks.
const (
	OpenedFromOutside Risk = iota
	OpenedToOutside
	OpenedInside
	Closed
)

// MarshalText returns a word such as "opened-from-outside".
func (r Risk) MarshalText() ([]byte, error) {
	return []byte([...]string{"opened-from-outside", "opened-to-outside", "opened-inside", "closed"}[r]), nil
}

// Change says that the verdict differs from each of From to each other end of To, on all of Ports.
// A workload in both lists also stands for the connections between its replicas.
type Change struct {
	Risk Risk `json:"risk"`
	// From and To hold pods, hosts, entities and outside addresses: "world", "10.0.0.0/8
	// (except 10.1.0.0/16)". To may instead hold Services and Ingresses; Ports is then empty.
	From  []string `json:"from"`
	To    []string `json:"to"`
	Ports PortSet  `json:"ports"`
	// Family is IPv4 or IPv6; empty: every family that both ends have.
	Family string  `json:"family,omitempty"`
	Old    Outcome `json:"old"`
	New    Outcome `json:"new"`

	// Families spells Family out. Port and Proto repeat Ports if that is a single port.
	Families []string `json:"families"`
	Port     *uint16  `json:"port,omitempty"`
	Proto    string   `json:"proto,omitempty"`

	bits int // length of the widest outside prefix
}

// Outcome is a verdict, with the rules that decide at the ends whose verdict changes.
type Outcome struct {
	Verdict   string   `json:"verdict"` // allow, deny, "no pod", or one with "limited" (see shifts); of a Service or an Ingress also "partly allow" and "no backends"
	Rules     []string `json:"rules"`
	MoreRules int      `json:"moreRules,omitempty"` // the number of rules that are not listed

	Refs   []types.RuleRef `json:"-"` // one for each of Rules
	Remark string          `json:"-"` // the end of each of Rules, after the text of its Ref
}

// AddRemark appends a text to each of the rules.
func (o *Outcome) AddRemark(remark string) {
	o.Remark += remark
	for i := range o.Rules {
		o.Rules[i] += remark
	}
}

// maxRules is the most rules that an Outcome lists.
const maxRules = 5

// turn is a change of verdict on a set of ports. Equal turns are one object.
type turn struct {
	old, now string
	opens    bool
	ports    PortSet
}

// finding is the result for a pair of groups in one family.
type finding struct {
	asked bool
	turn  *turn    // nil: no change
	rules [2][]int // numbers of rules, by cluster
}

// reset empties the finding and keeps its memory.
func (f *finding) reset() {
	f.asked = false
	if f.turn != nil { // only then are there rules
		f.turn = nil
		f.rules[0], f.rules[1] = f.rules[0][:0], f.rules[1][:0]
	}
}

// blame adds the rules of one end on those ports of the turn where its verdict differs.
func (f *finding) blame(old, now *profile) {
	for a, b := old.steps, now.steps; len(a) > 0; {
		both := portRange{max(a[0].first, b[0].first), min(a[0].end, b[0].end)}
		if a[0].outcome() != b[0].outcome() && f.turn.ports.overlaps(both) {
			f.rules[0], f.rules[1] = a[0].appendRules(f.rules[0]), b[0].appendRules(f.rules[1])
		}
		a, b = a[bit(a[0].end == both.end):], b[bit(b[0].end == both.end):]
	}
}

// entry is a Change in the making.
type entry struct {
	entryKey
	from, to  []*group
	hash      int // of from
	rules     [2]ruleBits
	changedIn uint8 // a bit for each family
}

type entryKey struct {
	turn                   *turn
	family                 family // families: all that the ends have
	fromOutside, toOutside bool
}

// merge adds the rules and families of an entry with the same turn.
func (e *entry) merge(other *entry) {
	for i := range e.rules {
		e.rules[i].unite(other.rules[i])
	}
	e.changedIn |= other.changedIn
}

// sourcesKey is equal for entries with the same key and sources, and seldom for others.
type sourcesKey struct {
	entryKey
	hash int
}

// collector merges findings into few changes: first the sources of one destination, then
// the destinations that have the same sources.
type collector struct {
	turns   map[string]*turn
	current []*entry // of the destination that is being compared
	entries []*entry
	byKey   map[sourcesKey][]*entry
	listed  int // sources in entries
}

func newCollector() collector {
	return collector{turns: map[string]*turn{}, byKey: map[sourcesKey][]*entry{}}
}

func (c *collector) turn(old, now string, opens bool, ports PortSet) *turn {
	key := old + ">" + now + " " + ports.String()
	if c.turns[key] == nil {
		c.turns[key] = &turn{old, now, opens, ports}
	}
	return c.turns[key]
}

// record notes the findings of a pair. Outside addresses are always noted by family, so
// that the regions of a family can be united.
func (c *collector) record(from, to *group, found *[families]finding) {
	agree := !found[ipv4].asked || !found[ipv6].asked || found[ipv4].turn == found[ipv6].turn
	for f := range families {
		if found[f].turn == nil {
			continue
		}
		key := entryKey{found[f].turn, f, from.outside, to.outside}
		if agree && !from.outside && !to.outside {
			key.family = families
		}
		i := slices.IndexFunc(c.current, func(e *entry) bool { return e.entryKey == key })
		if i < 0 {
			i, c.current = len(c.current), append(c.current, &entry{entryKey: key})
		}
		e := c.current[i]
		if len(e.from) == 0 || e.from[len(e.from)-1] != from {
			e.from = append(e.from, from)
			e.hash = 31*e.hash + from.number
		}
		for i, numbers := range found[f].rules {
			e.rules[i].add(numbers)
		}
		e.changedIn |= 1 << f
	}
}

// finish must follow the last record of a destination.
func (c *collector) finish(to *group) {
	for _, e := range c.current {
		key := sourcesKey{e.entryKey, e.hash}
		similar := c.byKey[key]
		if i := slices.IndexFunc(similar, func(o *entry) bool { return slices.Equal(o.from, e.from) }); i >= 0 {
			similar[i].to = append(similar[i].to, to)
			similar[i].merge(e)
			continue
		}
		e.to = []*group{to}
		c.entries, c.byKey[key] = append(c.entries, e), append(similar, e)
		for _, from := range e.from {
			c.listed += len(from.names)
		}
	}
	c.current = nil
}

// changes returns all changes, sorted by risk. Within a risk, those with more addresses,
// then more ports, then more pairs come first.
func (c *collector) changes(clusters []*classifier) []Change {
	type twinKey struct {
		turn *turn
		ends string
	}
	out, entries, twins := []Change{}, []*entry{}, map[twinKey]int{}
	for _, e := range c.entries {
		from, fromBits := endNames(e.from, e.family)
		to, toBits := endNames(e.to, e.family)
		change := Change{Risk: e.risk(), From: from, To: to, Ports: e.turn.ports, bits: min(fromBits, toBits)}
		if e.family != families {
			key := twinKey{e.turn, strings.Join(from, "\n") + "\n\n" + strings.Join(to, "\n")}
			if i, ok := twins[key]; ok { // the other family changes in the same way
				out[i].Family = ""
				entries[i].merge(e)
				continue
			}
			twins[key], change.Family = len(out), e.family.String()
		}
		out, entries = append(out, change), append(entries, e)
	}
	for i, e := range entries {
		out[i].Old, out[i].New = clusters[0].outcome(e.turn.old, e.rules[0].sorted()), clusters[1].outcome(e.turn.now, e.rules[1].sorted())
		for f := range families {
			if e.changedIn&(1<<f) != 0 {
				out[i].Families = append(out[i].Families, f.String())
			}
		}
		if ports := out[i].Ports; ports.size() == 1 {
			key := ports.ranges[0].first
			out[i].Port, out[i].Proto = new(uint16(key)), key.proto().String()
		}
	}
	slices.SortStableFunc(out, func(a, b Change) int {
		return cmp.Or(int(a.Risk-b.Risk), a.bits-b.bits, b.Ports.size()-a.Ports.size(), len(b.From)*len(b.To)-len(a.From)*len(a.To))
	})
	return out
}

func (k entryKey) risk() Risk {
	switch {
	case !k.turn.opens:
		return Closed
	case k.fromOutside:
		return OpenedFromOutside
	case k.toOutside:
		return OpenedToOutside
	}
	return OpenedInside
}

// endNames lists the regions of a family, then the other members of groups. bits is the
// length of the widest prefix, or more than any length.
func endNames(groups []*group, f family) (names []string, bits int) {
	var regions []target.Region
	for _, g := range groups {
		for _, r := range g.regions {
			if r.Addr.Is4() == (f == ipv4) {
				regions = append(regions, r)
			}
		}
	}
	bits = 129
	names = slices.Grow(names, len(groups))
	for _, r := range unite(regions) {
		names, bits = append(names, regionName(r)), min(bits, r.Prefix.Bits())
	}
	for _, g := range groups {
		names = append(names, g.names...)
	}
	return names, bits
}

func (c *Cluster) outcome(verdict string, rules []int) Outcome {
	o := Outcome{Verdict: verdict, Rules: []string{}, MoreRules: max(0, len(rules)-maxRules)}
	for _, n := range rules[:len(rules)-o.MoreRules] {
		o.Rules = append(o.Rules, c.refs[n-1].String())
		o.Refs = append(o.Refs, *c.refs[n-1])
	}
	return o
}
