package opendenials

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// attempt returns a call of web to db that was some minutes ago.
func attempt(outcome string, minutes time.Duration, changes ...func(*history.Row)) *history.Row {
	r := &history.Row{Last: time.Now().Add(-minutes * time.Minute)}
	r.From, r.To = pod("web"), pod("db")
	r.Protocol, r.Port = types.ProtoTCP, 443
	r.Outcome = outcome
	r.Example.FromAddr, r.Example.ToAddr = netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.2")
	for _, change := range changes {
		change(r)
	}
	return r
}

func outside(addr string, names ...string) func(*history.Row) {
	return func(r *history.Row) {
		r.Example.ToAddr = netip.MustParseAddr(addr)
		r.To = &history.End{Labels: []string{"reserved:world-ipv4"}, Names: names}
		if len(names) == 0 {
			r.To.Prefix = netip.PrefixFrom(r.Example.ToAddr, 32)
		}
	}
}

func ofJob(name string) func(*history.Row) {
	return func(r *history.Row) { r.From.Workload = "Job/" + name }
}

func evidenceOfFirst(m *memory, rows ...*history.Row) Evidence {
	return newCallIndex(rows, rows[:1]).evidence(rows[0], m)
}

func TestOnlyALaterSuccessOfTheSameCallClosesADenial(t *testing.T) {
	denial := attempt(history.Denied, 10)
	success := func(change func(*history.Row)) *history.Row { return attempt(history.Allowed, 5, change) }
	assert.True(t, evidenceOfFirst(&memory{}, denial, attempt(history.Allowed, 5)).HasPassed)

	for name, other := range map[string]*history.Row{
		"an earlier success":     attempt(history.Allowed, 20),
		"a call in audit":        attempt(history.Audited, 5),
		"the other end":          success(func(r *history.Row) { r.Ingress = true }),
		"another port":           success(func(r *history.Row) { r.Port = 80 }),
		"a pod of another role":  success(func(r *history.Row) { r.From.Labels = append(r.From.Labels, "k8s:role=head") }),
		"a pod's call to itself": success(func(r *history.Row) { r.Example.ToAddr = r.Example.FromAddr }),
		"learning":               success(func(r *history.Row) { r.Example.Rule = "CiliumClusterwideNetworkPolicy weir-learn egress[0]" }),
	} {
		assert.False(t, evidenceOfFirst(&memory{}, denial, other).HasPassed, name)
	}

	request := func(r *history.Row) { r.Request = history.Request{Protocol: "HTTP", Method: "GET", Path: "/"} }
	assert.False(t, evidenceOfFirst(&memory{}, attempt(history.Denied, 10, request), success(request)).HasPassed, "a header may decide")
}

func TestSuccessesDoNotHideAReplicaThatKeepsFailing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m memory
		var denial, success *history.Row
		var closed []bool
		for range 3 {
			denial = attempt(history.Denied, 0)
			time.Sleep(time.Second)
			success = attempt(history.Allowed, 0)
			closed = append(closed, evidenceOfFirst(&m, denial, success).HasPassed)
		}
		assert.Equal(t, []bool{true, false, false}, closed)

		time.Sleep(quietTime)
		assert.True(t, evidenceOfFirst(&m, denial, success).HasPassed)
	})
}

func TestTheDenialOfABareAddressStaysClosedWhenTheAddressMoves(t *testing.T) {
	const old, moved, name = "192.0.2.1", "192.0.2.2", "flags.example.com"
	bare := attempt(history.Denied, 20, outside(old))
	afterMove := attempt(history.Allowed, 1, outside(moved, name))
	assert.False(t, evidenceOfFirst(&memory{}, bare, afterMove).HasPassed, "nothing links the two")

	var m memory
	assert.True(t, evidenceOfFirst(&m, bare, attempt(history.Allowed, 10, outside(old, name))).HasPassed)
	assert.True(t, evidenceOfFirst(&m, bare, afterMove).HasPassed)

	named := attempt(history.Denied, 21, outside(old, name))
	assert.True(t, evidenceOfFirst(&memory{}, bare, named, afterMove).HasPassed, "after a restart, the denial by name links them")
}

func TestRunsFormASeriesIfOnlyGeneratedPartsOfTheirNamesDiffer(t *testing.T) {
	for names, want := range map[[2]string]Evidence{
		{"hook-x7k2p", "hook-bqzzt"}:           {HasSuccessor: true},
		{"build-41", "build-42"}:               {HasSuccessor: true},
		{"sync-a1e0f3c-1", "sync-9abcdef-1"}:   {HasSuccessor: true},
		{"backup-db", "backup-files"}:          {},
		{"backup-s3-x7k2p", "backup-r2-bqzzt"}: {},
	} {
		first, second := attempt(history.Denied, 10, ofJob(names[0])), attempt(history.Denied, 5, ofJob(names[1]))
		assert.Equal(t, want, evidenceOfFirst(&memory{}, first, second), names)
	}

	failed, passed := attempt(history.Denied, 10, ofJob("hook-x7k2p")), attempt(history.Allowed, 5, ofJob("hook-bqzzt"))
	assert.Equal(t, Evidence{HasSuccessor: true}, evidenceOfFirst(&memory{}, failed, passed))
}

func TestTheAddressOfADepartedNodeIsFreeAfterAnHourOrForANewNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		addr := netip.MustParseAddr("192.0.2.1")
		with := []*workload.Node{{Addresses: []netip.Addr{addr}}}

		var nodes KnownNodes
		var states []bool
		for _, present := range [][]*workload.Node{with, nil, with, nil, nil} {
			nodes.update(present)
			states = append(states, nodes.HasDeparted(addr))
			time.Sleep(2 * time.Hour)
		}
		assert.Equal(t, []bool{false, true, false, true, false}, states)
	})
}

func TestACallInAuditLeavesTheOtherEndToItsOwnNode(t *testing.T) {
	denial := attempt(history.Denied, 10)
	assert.True(t, evidenceOfFirst(&memory{}, denial, attempt(history.Audited, 5)).HasGoneOn)
	assert.False(t, evidenceOfFirst(&memory{}, denial, attempt(history.Audited, 20)).HasGoneOn)
}
