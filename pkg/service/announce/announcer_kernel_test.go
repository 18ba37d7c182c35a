package announce

import (
	"log/slog"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/workload"
)

type verdict = loadbalancer.Announcement

var (
	addresses = []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")}
	discard   = slog.New(slog.DiscardHandler)
)

// plan returns a Service with the same verdict for both addresses.
func plan(v verdict) *loadbalancer.Service {
	s := &loadbalancer.Service{Service: &workload.Service{}}
	for _, v.Addr = range addresses {
		s.Announcements = append(s.Announcements, v)
	}
	return s
}

func change(old, now *loadbalancer.Service) []loadbalancer.Change {
	return []loadbalancer.Change{{Old: old, New: now}}
}

func started(table route.Table, first *loadbalancer.Service, node Node) *Announcer {
	a := New(table, discard)
	a.Start()
	a.Update(change(nil, first), node)
	return a
}

// requireIn requires that exactly these tables have both addresses.
func requireIn(t *testing.T, tables ...route.Table) {
	t.Helper()
	var want []route.Blackhole
	for _, table := range tables {
		want = append(want, route.Blackhole{Table: table, Addr: addresses[0]}, route.Blackhole{Table: table, Addr: addresses[1]})
	}
	found, err := route.Blackholes()
	require.NoError(t, err)
	require.ElementsMatch(t, want, found)
}

// ipRoute runs "ip route" for both addresses.
func ipRoute(t *testing.T, verb, options string) {
	t.Helper()
	for _, a := range addresses {
		args := append([]string{"route", verb, "blackhole", a.String()}, strings.Fields(options)...)
		out, err := exec.CommandContext(t.Context(), "ip", args...).CombinedOutput()
		require.NoError(t, err, string(out))
	}
}

func TestASharedAddressNeedsOneServiceAndNoVeto(t *testing.T) {
	testutils.Kernel(t)
	served, refused, veto := plan(verdict{}), plan(verdict{Withheld: "refused"}), plan(verdict{Withheld: "elsewhere", Veto: true})
	a := started(179, refused, Node{})
	requireIn(t)
	a.Update(change(nil, served), Node{})
	requireIn(t, 179)
	a.Update(change(refused, veto), Node{})
	requireIn(t)
	require.Equal(t, "elsewhere", a.Withheld(addresses[0]))
	a.Update(change(veto, nil), Node{})
	requireIn(t, 179)
	a.Update(change(served, nil), Node{})
	requireIn(t)
	require.Empty(t, a.claims)
}

func TestAnUnwrittenFrontendNeitherAddsNorRemovesARoute(t *testing.T) {
	testutils.Kernel(t)
	written, unwritten := plan(verdict{}), plan(verdict{Unwritten: true})
	a := started(179, unwritten, Node{})
	requireIn(t)
	a.Update(change(unwritten, written), Node{})
	a.Update(change(written, unwritten), Node{})
	requireIn(t, 179)
}

func TestRoutesChangeOnlyWhenProgramsAndPlansAreReady(t *testing.T) {
	testutils.Kernel(t)
	a := New(179, discard)
	a.Update(change(nil, plan(verdict{})), Node{})
	requireIn(t)
	a.Start()
	requireIn(t, 179)

	next := New(70000, discard)
	next.Start()
	require.NoError(t, next.Repair(t.Context(), upkeep.Scope{}, &upkeep.Result{}))
	requireIn(t, 179)
	next.Update(change(nil, plan(verdict{})), Node{})
	requireIn(t, 70000)
}

func TestLostObjectsKeepOnlyTheRoutesThatTheyMayExplain(t *testing.T) {
	testutils.Kernel(t)
	lost, ofServer := Node{ObjectsLost: true}, plan(verdict{Withheld: "no backend"})
	ofServer.FromAPIServer = true
	for _, withdraw := range []func(*Announcer){
		func(a *Announcer) { a.Update(nil, Node{}) },
		func(a *Announcer) { a.Update(nil, Node{ObjectsLost: true, Excluded: "drained"}) },
		func(a *Announcer) { a.Update(change(nil, ofServer), lost) },
	} {
		started(179, plan(verdict{}), Node{})
		next := started(179, nil, lost)
		requireIn(t, 179)
		withdraw(next)
		requireIn(t)
	}
}

func TestForeignRoutesStayAndAFailedWriteIsRepeated(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("ip"))
	const beside, inTheWay = "table 179 proto static", "table 179 proto bird metric 87"
	ipRoute(t, "add", beside)
	ipRoute(t, "add", inTheWay)
	a := started(179, plan(verdict{}), Node{})
	var result upkeep.Result
	require.ErrorContains(t, a.Repair(t.Context(), upkeep.Scope{}, &result), "in table 179")
	require.Contains(t, a.Withheld(addresses[1]), "not written")

	ipRoute(t, "del", inTheWay)
	require.NoError(t, a.Repair(t.Context(), upkeep.Scope{}, &result))
	requireIn(t, 179)
	require.Empty(t, result.Changed)
	require.NoError(t, WithdrawAll())
	requireIn(t)
	ipRoute(t, "del", beside) // fails if they are gone
}

func TestATableThatARuleUsesGetsNoRoutes(t *testing.T) {
	testutils.Kernel(t, testutils.Tool("ip"))
	a := started(179, plan(verdict{}), Node{})
	var scope upkeep.Scope
	for _, family := range []string{"-4", "-6"} {
		require.NoError(t, exec.CommandContext(t.Context(), "ip", family, "rule", "add", "lookup", "179").Run())
		require.ErrorContains(t, a.Repair(t.Context(), scope, &upkeep.Result{}), "another announce-table")
		a.Update(change(nil, plan(verdict{})), Node{})
		requireIn(t)
		require.NoError(t, exec.CommandContext(t.Context(), "ip", family, "rule", "del", "lookup", "179").Run())
		require.NoError(t, a.Repair(t.Context(), scope, &upkeep.Result{}))
		requireIn(t, 179)
	}
}
