package ui

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/types"
)

var noon = time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)

// endNamed takes namespace/workload, host, remote-node, an address or a DNS name.
func endNamed(name string) *history.End {
	if namespace, workload, isPod := strings.Cut(name, "/"); isPod {
		return &history.End{Workload: "Deployment/" + workload, Labels: []string{"k8s:app=" + workload, "k8s:io.kubernetes.pod.namespace=" + namespace}}
	}
	if name == "host" || name == "remote-node" {
		return &history.End{Labels: []string{"reserved:" + name}}
	}

	e := &history.End{Labels: []string{"reserved:world-ipv4"}}
	if addr, err := netip.ParseAddr(name); err == nil {
		e.Prefix = netip.PrefixFrom(addr, addr.BitLen())
	} else {
		e.Names = []string{name}
	}
	return e
}

func call(from, to string, port uint16, changes ...func(*history.Row)) *history.Row {
	r := &history.Row{Last: noon}
	r.From, r.To = endNamed(from), endNamed(to)
	r.Protocol, r.Port = types.ProtoTCP, port
	r.Outcome = history.Allowed
	r.Example = history.Example{FromAddr: netip.MustParseAddr("10.0.0.1"), ToAddr: netip.MustParseAddr("192.0.2.1")}
	for _, change := range changes {
		change(r)
	}
	return r
}

func audited(r *history.Row)    { r.Outcome = history.Audited }
func later(r *history.Row)      { r.Last = noon.Add(time.Minute) }
func atIngress(r *history.Row)  { r.Ingress = true }
func viaService(r *history.Row) { r.ViaService = true }

func snapshotOf(rows ...*history.Row) *snapshot {
	s := &snapshot{Record: &history.Record{Until: noon.Add(time.Hour)}, rows: map[string]*history.Row{}}
	for i, r := range rows {
		s.rows[fmt.Sprint("row", i)] = r
	}
	return s
}

func agentsSay(verdict string) *auditReview {
	explain := func(context.Context, *flowv1.ExplainRequest) (*flowv1.ExplainResponse, error) {
		return &flowv1.ExplainResponse{VerdictNow: verdict}, nil
	}
	return &auditReview{explain: explain, verdicts: map[uint64]presentVerdict{}}
}

func staysAudited(t *testing.T, a *auditReview, s *snapshot) bool {
	a.review(t.Context(), s)
	s.connect()
	require.NotEmpty(t, s.connections)
	return slices.ContainsFunc(s.connections, func(c *connection) bool { return c.state == stateAudit })
}

func TestAnAuditEndsWhenItsConnectionIsAllowed(t *testing.T) {
	const web, db, bank = "shop/web", "shop/db", "bank.example"
	byRule := func(r *history.Row) { r.To.Labels = append(r.To.Labels, "fqdn:"+bank) }
	replica := func(r *history.Row) { r.To.Labels = append(r.To.Labels, "k8s:role=replica") }
	widened := func(r *history.Row) { r.LastPort = r.Port + 1023 }
	request := func(r *history.Row) { r.Request = history.Request{Protocol: "HTTP", Method: "GET", Path: "/"} }
	pair := func(first, second *history.Row) *snapshot { return snapshotOf(first, second) }

	for name, s := range map[string]*snapshot{
		"allowed later":          pair(call(web, db, 80, audited), call(web, db, 80, later)),
		"later by toFQDNs":       pair(call(web, bank, 443, audited), call(web, bank, 443, later, byRule)),
		"later under a DNS name": pair(call(web, "192.0.2.1", 443, audited), call(web, bank, 443, later)),
	} {
		require.False(t, staysAudited(t, agentsSay(""), s), name)
	}

	for name, s := range map[string]*snapshot{
		"allowed before":        pair(call(web, db, 80, audited, later), call(web, db, 80)),
		"only at the other end": pair(call(web, db, 80, audited), call(web, db, 80, later, atIngress)),
		"with other labels":     pair(call(web, db, 80, audited, replica), call(web, db, 80, later)),
		"another address":       pair(call(web, "192.0.2.2", 443, audited), call(web, bank, 443, later)),
		"a header may decide":   pair(call(web, db, 80, audited, request), call(web, db, 80, later, request)),
		"one of two audits":     snapshotOf(call(web, db, 80, audited), call(web, db, 80, audited, atIngress), call(web, db, 80, later)),
	} {
		require.True(t, staysAudited(t, agentsSay("deny"), s), name)
	}

	require.False(t, staysAudited(t, agentsSay("allow"), snapshotOf(call(web, db, 80, audited))))
	require.True(t, staysAudited(t, agentsSay("allow"), snapshotOf(call(web, db, 2048, audited, widened))), "the agent saw one port")
}

func TestAVerdictDoesNotCoverALaterAudit(t *testing.T) {
	a := agentsSay("allow")
	s := snapshotOf(call("shop/web", "shop/db", 80, audited))
	require.False(t, staysAudited(t, a, s))

	a.explain = func(context.Context, *flowv1.ExplainRequest) (*flowv1.ExplainResponse, error) {
		return nil, errors.New("no answer")
	}
	require.False(t, staysAudited(t, a, snapshotOf(call("shop/web", "shop/db", 80, audited))))
	require.True(t, staysAudited(t, a, snapshotOf(call("shop/web", "shop/db", 80, audited, later))))
}

func TestManyAuditedRowsTakeTurns(t *testing.T) {
	var rows []*history.Row
	for port := range uint16(questionsPerRecord + 10) {
		rows = append(rows, call("shop/web", "shop/db", port+1, audited))
	}

	var questions atomic.Int32
	a := agentsSay("allow")
	answer := a.explain
	a.explain = func(ctx context.Context, q *flowv1.ExplainRequest) (*flowv1.ExplainResponse, error) {
		questions.Add(1)
		return answer(ctx, q)
	}

	first := snapshotOf(rows...)
	require.True(t, staysAudited(t, a, first))
	require.Equal(t, 10, first.unreviewed)
	require.EqualValues(t, questionsPerRecord, questions.Load())
	require.False(t, staysAudited(t, a, snapshotOf(rows...)))
}

func TestProbesAndScrapesAreToldByWhatTheyDo(t *testing.T) {
	rows := []*history.Row{
		call("host", "shop/web", 8081, atIngress),
		call("host", "shop/webhook", 8443, atIngress, viaService),
		call("ops/collector", "shop/db", 9187),
		call("ops/collector", "ops/store", 8080, viaService),
		call("ops/collector", "ops/store", 8080, atIngress), // only the client's node knows the Service
		call("198.51.100.1", "edge/gateway", 443, atIngress),
	}
	for _, server := range []string{"shop/a", "shop/b", "shop/c"} {
		rows = append(rows,
			call("ops/collector", server, 9100),
			call("edge/gateway", server, 8080),
			call("shop/coordinator", server, 7000),
			call("ops/prometheus", server, 8080, viaService),
		)
	}

	found := map[string]string{}
	for key, kind := range snapshotOf(rows...).findRoutine() {
		found[key[1]+" "+key[3]] = kind
	}
	require.Equal(t, map[string]string{
		"host web":     probes,
		"collector a":  scrapes,
		"collector b":  scrapes,
		"collector c":  scrapes,
		"collector db": scrapes,
	}, found)
}

func TestTheMenuHasAPeerInPlaceOfItsNamespaces(t *testing.T) {
	s := snapshotOf(
		call("sales/report", "shop/db", 5432, func(r *history.Row) { r.Example.FromPod = "sales/report-1@west" }),
		call("shop/web", "shop/db", 5432, func(r *history.Row) { r.Example.FromPod = "shop/web-1@west" }),
		call("host", "shop/db", 5432),
	)

	var names []string
	for _, n := range s.menuOf([]*observerpb.Namespace{{Namespace: "new"}, {Namespace: "sales"}, {Namespace: "shop"}}) {
		names = append(names, n.Namespace)
	}
	require.Equal(t, []string{"(cluster west)", "new", "shop"}, names)
}

func TestAScrapeOfAPodThatWasJustStartingIsAScrape(t *testing.T) {
	starting := func(r *history.Row) {
		r.To = &history.End{Workload: "Deployment/new"}
		r.Example.ToPod = "shop/new-1"
	}
	s := snapshotOf(
		call("ops/collector", "shop/a", 9100),
		call("ops/collector", "shop/b", 9100),
		call("ops/collector", "shop/new", 9100, starting),
	)
	require.Equal(t, scrapes, s.findRoutine()[edgeKey{"ops", "collector", "shop", "new", "9100/TCP"}])
}

func TestAScrapeOfANodeThatWasJustJoiningIsAScrape(t *testing.T) {
	kinds := snapshotOf(
		call("ops/collector", "shop/a", 9100),
		call("ops/collector", "shop/b", 9100),
		call("ops/collector", "shop/c", 9100),
		call("ops/collector", "remote-node", 9962),
		call("ops/collector", "192.0.2.3", 9962),
		call("ops/collector", "192.0.2.3", 443),
	).findRoutine()
	require.Equal(t, scrapes, kinds[edgeKey{"ops", "collector", "", "world", "9962/TCP"}])
	require.Empty(t, kinds[edgeKey{"ops", "collector", "", "world", "443/TCP"}])
}
