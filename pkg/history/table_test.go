package history

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

func pod(name string) *End {
	return &End{Labels: []string{"k8s:app=" + name, "k8s:io.kubernetes.pod.namespace=shop"}, Workload: "Deployment/" + name}
}

func outside(n uint32) *End {
	return &End{Labels: []string{"reserved:world"}, Prefix: netip.PrefixFrom(netip.AddrFrom4([4]byte{byte(n >> 24), byte(n >> 16), byte(n >> 8), byte(n)}), 32)}
}

func named(name string) *End { return &End{Labels: []string{"reserved:world"}, Names: []string{name}} }

func row(from, to *End, port int) Row {
	addr := netip.MustParseAddr("192.0.2.1")
	return on(0, Row{Key: Key{From: from, To: to, Protocol: types.ProtoTCP, Port: uint16(port), Outcome: Allowed}, Example: Example{FromAddr: addr, ToAddr: addr}})
}

func on(day int, r Row) Row {
	r.First, r.Last, r.Days = noon.AddDate(0, 0, day), noon.AddDate(0, 0, day), 1
	return r
}

func request(q Request) Row {
	r := row(pod("web"), pod("api"), 80)
	r.Request = q
	return r
}

func (t *Table) all() []*Row {
	s := t.Select(time.Time{}, "")
	return s.Rows()
}

func (t *Table) see(r Row) { t.Add(r, r.Last) }

func TestRowsMergeInAnyOrderAndGroupingAndWithDuplicates(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rows := rapid.SliceOf(rapid.Custom(func(t *rapid.T) Row {
			small := rapid.IntRange(1, 2)
			r := on(rapid.IntRange(0, 100).Draw(t, "day"), row(pod(fmt.Sprint(small.Draw(t, "client"))), pod("db"), small.Draw(t, "port")))
			r.ViaService, r.Example.Rule = rapid.Bool().Draw(t, "service"), fmt.Sprint(small.Draw(t, "rule"))
			return r
		})).Draw(t, "rows")
		var want Set
		var parts [2]Set
		for _, r := range rows {
			want.Add(r)
		}
		for _, r := range rapid.Permutation(slices.Concat(rows, rows[len(rows)/2:])).Draw(t, "order") {
			parts[rapid.IntRange(0, 1).Draw(t, "part")].Add(r)
		}
		for _, r := range parts[1].Rows() {
			parts[0].Add(*r)
		}
		require.ElementsMatch(t, want.Rows(), parts[0].Rows())
	})
}

func TestAPodsCallToItselfHidesNoPresumedCallToAnotherReplica(t *testing.T) {
	toItself, toReplica := on(2, row(pod("db"), pod("db"), 5432)), on(1, row(pod("db"), pod("db"), 5432))
	toReplica.Presumed = true
	toReplica.Example.ToAddr = netip.MustParseAddr("192.0.2.2")

	for _, order := range [][2]Row{{toItself, toReplica}, {toReplica, toItself}} {
		merged := order[0]
		merged.Merge(&order[1])
		require.Equal(t, toReplica.Example, merged.Example)
		require.Equal(t, toItself.Last, merged.Last)
	}
}

// covers reports whether a key stands for another.
func covers(wide, k Key) bool {
	name := func(pattern, name string) bool { return pattern == "" || policytypes.NameMatch(pattern).Matches(name) }
	end := func(wide, e *End) bool {
		return wide.equal(e) || wide.Prefix.Contains(e.Prefix.Addr()) || len(wide.Names) > 0 && name(wide.Names[0], e.Names[0])
	}
	q := wide.Request
	return wide.Port <= k.Port && k.Port <= max(wide.Port, wide.LastPort) && end(wide.From, k.From) && end(wide.To, k.To) &&
		(q == k.Request || q.Widened && strings.HasPrefix(k.Request.Path, q.Path) && name(q.Name, k.Request.Name))
}

func TestNoiseIsWidenedAndDisplacesNobody(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	job := row(pod("backup"), pod("db"), 5432)
	query := func(name string) Row { return request(Request{Protocol: "DNS", Name: name}) }
	get := func(path string) Row { return request(Request{Protocol: "HTTP", Method: "GET", Path: path}) }
	for name, c := range map[string]struct {
		exact Row
		most  int
		noise func(i int) Row
	}{
		"a port scan":       {job, 65, func(i int) Row { return row(pod("scanner"), pod("db"), 1+i*6) }},
		"visitors":          {job, 257, func(int) Row { return row(outside(random.Uint32()), pod("web"), 443) }},
		"a network's hosts": {row(pod("web"), outside(1), 443), 256, func(i int) Row { return row(pod("web"), outside(10<<24+uint32(i)), 443) }},
		"random peers":      {job, 4097, func(int) Row { return row(pod("p2p"), outside(random.Uint32()), 1+random.IntN(65535)) }},
		"random hosts":      {row(pod("web"), named("api.pay.test"), 443), 64, func(i int) Row { return row(pod("web"), named(fmt.Sprint(i, ".cdn.test")), 443) }},
		"random queries":    {query("api.pay.test"), 64, func(i int) Row { return query(fmt.Sprint(i, ".cdn.test")) }},
		"random domains":    {job, 65, func(i int) Row { return query(fmt.Sprint(i, ".test")) }},
		"ids in paths":      {get("/admin/users"), 64, func(i int) Row { return get(fmt.Sprint("/items/", i, "/price")) }},
		"very long paths":   {get("/"), 2, func(i int) Row { return get(fmt.Sprint(strings.Repeat("x", 300), i)) }},
	} {
		t.Run(name, func(t *testing.T) {
			table, exact := Table{Limit: 50_000}, on(-30, c.exact)
			table.see(exact)
			var sample []Row
			for i := range 10_000 {
				r := c.noise(i)
				if table.see(r); i%50 == 0 {
					sample = append(sample, r)
				}
				require.Less(t, len(table.set.rows)+len(table.set.ends)+len(table.named), 3*(c.most+1100), "memory is flat")
			}
			rows := table.all()
			require.LessOrEqual(t, len(rows), c.most)
			require.Contains(t, rows, &exact)
			require.Zero(t, table.TakeDropped())
			for _, r := range sample {
				require.True(t, slices.ContainsFunc(rows, func(wide *Row) bool { return covers(wide.Key, r.Key) }), "%+v", r.Key)
			}
		})
	}
}

func TestAFullTableWidensTheLargestWorkloadFirst(t *testing.T) {
	table := Table{Limit: 100}
	for i := range 60 {
		table.see(row(pod("large"), pod("db"), 1+i))
		table.see(row(pod("small"), pod("db"), 1+i%50))
	}
	for _, r := range table.all() {
		require.Equal(t, r.From.equal(pod("large")), r.Widened())
	}
	require.Zero(t, table.TakeDropped())
}

func TestRowsThatCannotBeWidenedAreCountedAndDisplaceNoOldOne(t *testing.T) {
	for outcome, room := range map[string]int{Allowed: 99, Denied: 20} {
		table, job := Table{Limit: 100}, on(-30, row(pod("backup"), pod("db"), 5432))
		for i := range 3000 {
			r := row(pod(fmt.Sprint(i)), pod("db"), 5432)
			r.Outcome = outcome
			if table.see(r); i == 500 {
				table.see(job)
			}
		}
		require.Len(t, table.all(), room+1)
		require.Contains(t, table.all(), &job)
		require.EqualValues(t, 3000-room, table.TakeDropped())
	}
}

func TestOnlyDaysWithRowsCountSoAJumpOfTheClockErasesNothing(t *testing.T) {
	for _, jump := range []int{3650, 40, -3650} {
		table, job, busy := Table{Limit: 100}, row(pod("backup"), pod("db"), 1), row(pod("web"), pod("db"), 1)
		table.see(job)
		live := func(day int) {
			table.see(on(day, busy))
			table.Expire(35, noon.AddDate(0, 0, day))
		}
		for day := range 36 {
			if live(day); day == 30 {
				live(jump)
			}
		}
		require.Contains(t, table.all(), &job)
		for day := 36; day < 70; day++ {
			live(day)
		}
		require.Len(t, table.all(), 1)
		require.Equal(t, noon.AddDate(0, 0, 69), table.all()[0].Last)
	}
}

func TestAFullTableKeepsTheFreshDenialOfANewWorkload(t *testing.T) {
	table := Table{Limit: 100}
	deny := func(r Row) *Row {
		r.Outcome = Denied
		table.see(r)
		return &r
	}

	for i := range 200 {
		deny(on(-i%3, row(pod("scanner"), pod(fmt.Sprint(i/3)), 80)))
		deny(on(-9, row(pod("web"), pod(fmt.Sprint(i)), 80)))
	}
	ofNew, ofKnown := deny(row(pod("blog"), pod("db"), 5432)), deny(row(pod("web"), pod("db"), 5432))

	require.Contains(t, table.all(), ofNew)
	require.Contains(t, table.all(), ofKnown)
}
