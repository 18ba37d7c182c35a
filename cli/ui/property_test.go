package ui

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// randomDirectory has workloads with similar labels, and policies about pods, blocks, entities, names and ranges of ports.
func randomDirectory(dice *rand.Rand) (text string) {
	pick := func(from ...string) string { return from[dice.IntN(len(from))] }
	podLabels := func() string {
		return pick("app: a", "app: b") + pick("", ", role: primary", ", role: replica", ", version: v1", ", track: canary")
	}

	for i := range 3 {
		text += deployment(fmt.Sprint("w", i), podLabels(), 80+i%2)
	}
	text += fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {name: bare, namespace: %s, labels: {%s}}}\n---\n", pick("t", "u"), podLabels())

	for i := range 2 + dice.IntN(4) {
		subject := pick("{}", "{matchLabels: {"+podLabels()+"}}")
		block := pick("cidr: 0.0.0.0/0", "cidr: '::/0'", "cidr: 192.0.2.0/24", "cidr: 192.0.2.0/24, except: [192.0.2.128/25]", "cidr: '2001:db8:1::/48'", "cidr: 10.0.0.0/8")
		dir := dice.IntN(2)
		section, word := []string{"ingress", "egress"}[dir], []string{"from", "to"}[dir]

		if dice.IntN(2) == 0 {
			peer := pick("ipBlock: {"+block+"}", "podSelector: {matchLabels: {"+podLabels()+"}}")
			ports := pick("", "{port: 80}", "{port: 8000, endPort: 8009}", "{protocol: UDP}", "{port: 53, protocol: UDP}")
			text += networkPolicy(fmt.Sprint("p", i), fmt.Sprintf("podSelector: %s, %s: [{%s: [{%s}], ports: [%s]}]", subject, section, word, peer, ports))
			continue
		}

		peer := word + pick("CIDRSet: [{"+block+"}]", "Endpoints: [{matchLabels: {"+podLabels()+"}}]", "Entities: ["+pick("world", "kube-apiserver", "remote-node")+"]")
		if dice.IntN(4) == 0 {
			section += "Deny"
		} else if word == "to" && dice.IntN(3) == 0 {
			peer = "toFQDNs: [" + pick("{matchName: a.example.com}", "{matchPattern: '*.example.com'}", "{matchPattern: '*'}") + "]"
		}
		ports := pick("", ", toPorts: [{ports: [{port: '80', protocol: TCP}]}]", ", toPorts: [{ports: [{port: '8005', protocol: TCP}]}]", ", icmps: [{fields: [{type: 8}]}]")
		text += fmt.Sprintf("{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: p%d, namespace: t}, spec: {endpointSelector: %s, %s: [{%s%s}]}}\n---\n",
			i, subject, section, peer, ports)
	}
	return text
}

func TestAnOfferedPolicyAllowsItsCellAndNamesEveryOtherChange(t *testing.T) {
	seeds := 25
	if testmode.Long() {
		seeds = 1000
	}

	var offers, withOthers, refusals int
	for seed := range seeds {
		dice := rand.New(rand.NewPCG(uint64(seed), 110))
		objects := randomDirectory(dice)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			v := open(t, t.TempDir(), objects)
			all := cells(v)
			names := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(cell string) bool { return !isDenied(all[cell]) })
			dice.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })

			for _, cell := range names[:min(len(names), 8)] {
				r := offerFor(t, v, cell)
				if r.YAML == "" {
					require.Contains(t, objects, "Deny", "only a deny rule may be in the way of %s: %s", cell, r.Obstacles)
					refusals++
					continue
				}

				after := open(t, t.TempDir(), objects+r.YAML)
				require.False(t, isDenied(cells(after)[cell]), "%s\n%s%s", cell, objects, r.YAML)
				checkOffer(t, v, after, cell, r)
				offers++
				withOthers += min(1, len(r.Others))
			}
		})
	}

	t.Logf("%d offers, of which %d name other changes; %d refusals", offers, withOthers, refusals)
	require.Greater(t, offers, 2*withOthers, "most policies must be exact")
	require.Greater(t, offers, 2*refusals)
}

func TestTheExplanationOfEachFamilyHasTheVerdictOfItsCell(t *testing.T) {
	for seed := range 8 {
		v := open(t, t.TempDir(), randomDirectory(rand.New(rand.NewPCG(uint64(seed), 8))))
		for i, row := range v.last.table.Rows {
			for j, letters := range row.Cells {
				if letters == "-" {
					continue
				}

				var explained []string
				for _, e := range v.last.Cluster.Examples(v.last.table.Cell(i, j)) {
					egress, ingress := types.Allow, types.Allow
					if e.Egress != nil {
						egress = e.Egress.Verdict
					}
					if e.Ingress != nil {
						ingress = e.Ingress.Verdict
					}
					explained = append(explained, string(simulate.Letter(egress, ingress)))
				}
				require.Equal(t, letters, strings.Join(slices.Compact(explained), "/"), "seed %d: %s > %s", seed, row.Name, v.last.table.Columns[j])
			}
		}
	}
}

// probeEnd is an end with the names that it has before and after an offer.
type probeEnd struct {
	name          string // as in the table's legend; empty: an outside address
	before, after simulate.End
}

func probeEnds(before, after *FolderView) (ends []probeEnd) {
	old, now := before.last.Cluster, after.last.Cluster
	known := map[netip.Addr]bool{}
	for _, name := range old.Names() {
		own, _ := old.Ends(name)
		for _, e := range own {
			known[e.Addr] = true
			ends = append(ends, probeEnd{name, e, now.End(e.Addr)})
		}
	}

	for _, row := range before.last.table.Rows {
		was, _ := old.Entity(row.Name)
		is, _ := now.Entity(row.Name)
		for i := range was {
			ends = append(ends, probeEnd{row.Name, was[i], is[i]})
		}
	}

	for _, text := range strings.Fields("8.8.8.8 10.1.1.1 192.0.2.9 192.0.2.200 198.51.100.7 203.0.113.9 2001:db8:1::9 2001:db8:113::9 2600::1") {
		if a := netip.MustParseAddr(text); !known[a] {
			ends = append(ends, probeEnd{"", old.End(a), now.End(a)})
		}
	}
	return ends
}

// isAmong reads the names of a legend or a change as a person would.
func (e probeEnd) isAmong(names []string) bool {
	holds := func(block string) bool {
		p, err := netip.ParsePrefix(block)
		return block == target.World || (err == nil && p.Contains(e.before.Addr))
	}
	return slices.ContainsFunc(names, func(name string) bool {
		block, holes, _ := strings.Cut(strings.TrimSuffix(name, ")"), " (except ")
		return name == e.name || (e.name == "" && holds(block) && !slices.ContainsFunc(strings.Split(holes, ", "), holds))
	})
}

// lineOf returns the row or the destination that stands for an end.
func (e probeEnd) lineOf(table simulate.Table, lines []string) string {
	for _, line := range lines {
		members := []string{line}
		if i := slices.IndexFunc(table.Groups, func(g simulate.Group) bool { return g.Name == line }); i >= 0 {
			members = table.Groups[i].Members
		}
		if e.isAmong(members) { // the world comes last
			return line
		}
	}
	return ""
}

// hasPort reads "80/TCP, 8000-8009/TCP, */UDP" or "all ports except 22/TCP".
func hasPort(text string, p target.Port) bool {
	if holes, isAll := strings.CutPrefix(text, "all ports"); isAll {
		return !hasPort(strings.TrimPrefix(holes, " except "), p)
	}

	return slices.ContainsFunc(strings.Split(text, ", "), func(part string) bool {
		numbers, proto, _ := strings.Cut(part, "/")
		first, last := 0, 65535
		if read, _ := fmt.Sscanf(numbers, "%d-%d", &first, &last); read == 1 {
			last = first
		}
		return proto == p.Proto.String() && first <= int(p.Number) && int(p.Number) <= last
	})
}

// columnOf returns the column of a destination that has a port, or "".
func columnOf(table simulate.Table, destination string, p target.Port) string {
	for i, column := range table.Columns {
		ports, _ := strings.CutPrefix(column, destination+":")
		if table.Destinations[i] == destination && (ports == "all" || ports == "other" || hasPort(ports, p)) { // "other" comes last
			return column
		}
	}
	return ""
}

// checkOffer compares single connections by the map states, which neither a table nor an offer is made from.
func checkOffer(t *testing.T, before, after *FolderView, cell string, r Remedy) {
	require.NotRegexp(t, `198\.51\.100\.1/|2001:db8::1/|10\.77\.|fd00:77:`, r.YAML, "a made-up address")

	table := before.last.table
	var rows []string
	for _, row := range table.Rows {
		rows = append(rows, row.Name)
	}
	ports := []target.Port{{Proto: wtypes.ProtoUDP, Number: 53}, {Proto: wtypes.ProtoUDP, Number: 54}}
	for _, number := range []uint16{80, 81, 443, 5432, 8000, 8005, 8009, 9000} {
		ports = append(ports, target.Port{Proto: wtypes.ProtoTCP, Number: number})
	}

	ends := probeEnds(before, after)
	for _, to := range ends {
		destination := to.lineOf(table, table.Destinations)
		for _, from := range ends {
			isSelf := from.before.Name == to.before.Name && !from.before.Replicas
			if isSelf || from.before.Addr.Is4() != to.before.Addr.Is4() || (!from.before.Pod && !to.before.Pod) {
				continue
			}

			row := from.lineOf(table, rows)
			for _, p := range ports {
				was, _ := decide(t, before, from.before, to.before, p)
				is, isByDenyRule := decide(t, after, from.after, to.after, p)
				isOwn := row+">"+columnOf(table, destination, p) == cell
				isNamed := slices.ContainsFunc(r.Others, func(o OtherChange) bool { return from.isAmong(o.From) && to.isAmong(o.To) && hasPort(o.Ports, p) })

				// The world and the other ports may hide a deny rule that changes no letter. It gets a line of its own afterwards.
				isRight := (isOwn && (is || isByDenyRule)) || (!isOwn && (was == is || (is && isNamed)))
				if !isRight {
					t.Fatalf("the offer for %s: %s -> %s %s was allowed: %t, and is: %t; named are %v\n%s", cell, from.before.Name, to.before.Name, p, was, is, r.Others, r.YAML)
				}
			}
		}
	}
}

func decide(t *testing.T, v *FolderView, from, to simulate.End, p target.Port) (isAllowed, isByDenyRule bool) {
	egress, ingress, err := v.last.Cluster.Decide(from, to, p.Proto, p.Number)
	require.NoError(t, err)

	isDenyRule := func(s simulate.Side) bool { return s.Verdict == types.Deny && s.Rule.Kind == types.KindPolicy }
	return egress.Verdict == types.Allow && ingress.Verdict == types.Allow, isDenyRule(egress) || isDenyRule(ingress)
}
