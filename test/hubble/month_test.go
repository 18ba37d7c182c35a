package hubble

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/server"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/identity"
)

const day = 24 * time.Hour

// withHistory is an agent's server that has also recorded these flows, for a month with a pause.
type withHistory struct {
	*server.Server
	flows []flow.Flow
}

func (h withHistory) GetHistory(_ context.Context, q *flowv1.GetHistoryRequest, out *connect.ServerStream[flowv1.GetHistoryResponse]) error {
	now := time.Now()
	r := history.Record{Until: now, Nodes: []history.Coverage{
		{Node: "n1", Watched: []history.Interval{{From: now.Add(-34 * day), To: now}}, Modes: map[string]string{"shop": "enforce", "pay": "audit", "data": "audit"}},
		{Node: "n2", Watched: []history.Interval{{From: now.Add(-34 * day), To: now.Add(-10*day - time.Hour)}, {From: now.Add(-10 * day), To: now}}, Modes: map[string]string{"data": "enforce"}},
	}}
	if q.Since != nil {
		r.Since = q.Since.AsTime()
	}
	for _, f := range h.flows {
		row, _ := history.RowOf(new(flow.ToEvent(&f)), func(string) bool { return false })
		if row.Open = q.Open && f.Flags.Has(flow.Midstream); row.Open {
			row.Last = now
		}
		if row.Last.After(r.Since) {
			r.Add(row)
		}
	}
	var text bytes.Buffer
	if err := errors.Join(transport.Subscribed(out), r.Write(&text)); err != nil {
		return err
	}
	return out.Send(&flowv1.GetHistoryResponse{Text: text.Bytes()})
}

// serveMonth starts a page whose ring has only the last seconds of a month.
func serveMonth(t *testing.T, ns lab.Netns) site {
	var flows []flow.Flow
	add := func(f flow.Flow, age time.Duration) {
		f.Time = f.Time.Add(-age)
		flows = append(flows, f)
	}
	for i := range 29 {
		run := allowed("shop/backup", "shop/db", 5432)
		job := fmt.Sprint("backup-", run.Time.Unix()/60-1440*int64(i))
		run.Source.Workload, run.Source.Pod = "Job/"+job, "shop/"+job+"-x"
		add(run, time.Duration(i)*day)
	}
	for _, pair := range [][2]string{{"shop/web", "shop/api"}, {"shop/api", "pay/gateway"}, {"pay/gateway", "pay/ledger"}, {"shop/api", "data/search"}} {
		add(allowed(pair[0], pair[1], 8080), 30*time.Minute)
	}
	for _, id := range []identity.NumericIdentity{identity.ReservedHost, identity.ReservedWorldIPv4} {
		f := allowed("none/none", "shop/web", 8080)
		f.Source.End = &flow.End{Identity: id, Labels: identity.ReservedIdentities()[id]}
		f.Source.Addr = netip.MustParseAddr("192.0.2.1")
		add(f, time.Minute)
	}
	pooled, audited, named := allowed("shop/api", "shop/db", 5432), denied("shop/api", "pay/gateway", 9090), allowed("pay/gateway", "none/none", 443)
	pooled.Flags, audited.Type = flow.Midstream, flow.Audit
	named.Destination.End = &flow.End{Labels: identity.ReservedIdentities()[identity.ReservedWorldIPv4], Names: []string{"<b>bank.test"}}
	add(pooled, 33*day)
	add(audited, 3*day)
	add(named, day)
	add(denied("billing/report", "shop/db", 5432), 20*day)
	add(allowed("shop/retired", "shop/db", 5432), 33*day)
	return serveWith(t, ns, flows[:1], func(s *server.Server) transport.Services { return withHistory{s, flows} })
}
