package hubble

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/cli/ui"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/server"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/testutils"
)

func TestTheMapIsLegibleInChromium(t *testing.T) {
	const browser = "chromium-headless-shell"
	env := testutils.Kernel(t, testutils.Tool(browser), testutils.Tool("node"), testutils.File("../../cli/ui/node_modules/playwright-core"))
	ns := lab.Netns(env.Path())
	serve := func(record *history.Record, open ...string) string {
		services := func(agent *server.Server) transport.Services { return recordedCluster{agent, record, open} }
		return servePage(t, ns, services, &ui.Page{})
	}

	// The agents of that cluster did not name its ingress controller yet.
	named := recordedMonth(t)
	named.Nodes[0].HostNetwork = []string{"ingress/haproxy-ingress", "kube-system/kube-router"}

	recorded := serve(recordedMonth(t))
	month := serve(named, "shop/coupons", "shop/invoicer", "wiki/wiki-worker")
	store := serve(recordOfCalls(t, "testdata/store.txt"), "store/images", "store/migrate")
	forty := serve(recordOfCalls(t, "testdata/forty-namespaces.txt"), "ci/", "docs/")

	path, err := exec.LookPath(browser)
	require.NoError(t, err)
	t.Log(run(t, ns, "node", "../../cli/ui/layout.test.js", path, recorded, month, store, forty))
}

// recordedCluster answers for the nodes of a record. One policy isolates all its pods, except those whose names begin like one of open.
type recordedCluster struct {
	*server.Server
	record *history.Record
	open   []string
}

func (c recordedCluster) GetHistory(_ context.Context, _ *flowv1.GetHistoryRequest, out *connect.ServerStream[flowv1.GetHistoryResponse]) error {
	var text bytes.Buffer
	if err := errors.Join(transport.Subscribed(out), c.record.Write(&text)); err != nil {
		return err
	}
	return out.Send(&flowv1.GetHistoryResponse{Text: text.Bytes()})
}

func (c recordedCluster) GetStatus(context.Context, *flowv1.GetStatusRequest) (*flowv1.GetStatusResponse, error) {
	status := &flowv1.GetStatusResponse{}
	for _, n := range c.record.Nodes {
		if !n.Gone {
			status.Nodes = append(status.Nodes, &flowv1.NodeStatus{Name: n.Node, State: "ok"})
		}
	}
	return status, nil
}

func (c recordedCluster) pods() (pods []string) {
	for _, r := range c.record.Rows() {
		pods = append(pods, r.Example.FromPod, r.Example.ToPod)
	}
	return pods
}

func (c recordedCluster) ListEndpoints(context.Context, *flowv1.ListEndpointsRequest) (*flowv1.ListEndpointsResponse, error) {
	list := &flowv1.ListEndpointsResponse{}
	for _, pod := range c.pods() {
		list.Endpoints = append(list.Endpoints, &flowv1.Endpoint{Name: pod, Open: new(c.isOpen(pod))})
	}
	return list, nil
}

func (c recordedCluster) isOpen(pod string) bool {
	return slices.ContainsFunc(c.open, func(prefix string) bool { return strings.HasPrefix(pod, prefix) })
}

func (c recordedCluster) ListPolicies(context.Context, *flowv1.ListPoliciesRequest) (*flowv1.ListPoliciesResponse, error) {
	policy := &flowv1.Policy{Isolates: []string{"ingress"}, Pods: slices.DeleteFunc(c.pods(), c.isOpen)}
	return &flowv1.ListPoliciesResponse{Policies: []*flowv1.Policy{policy}}, nil
}

// recordedMonth returns the history of a real cluster. A saved record has no reviews, so it adds some, which say
// that all denials before the last ten minutes are mended.
func recordedMonth(t *testing.T) *history.Record {
	packed, err := os.ReadFile("testdata/month.jsonl.gz")
	require.NoError(t, err)
	text, err := gzip.NewReader(bytes.NewReader(packed))
	require.NoError(t, err)
	record, err := history.Read(text)
	require.NoError(t, err)

	for _, r := range record.Rows() {
		switch {
		case r.Outcome != history.Denied:
		case r.From.IsUnknownPod() || r.To.IsUnknownPod():
			r.Review = history.ReviewUnknownPod
		case record.Until.Sub(r.Last) > 10*time.Minute:
			r.Review = history.ReviewAllowed
		}
	}
	return record
}

// recordOfCalls reads lines of client, server, port and perhaps "denied". It adds a DNS call and a scrape for each pod.
func recordOfCalls(t *testing.T, path string) *history.Record {
	text, err := os.ReadFile(path)
	require.NoError(t, err)

	now := time.Now().Add(time.Minute)
	record := &history.Record{Until: now, Nodes: []history.Coverage{{Node: "n1", Watched: []history.Interval{{From: now.Add(-time.Hour), To: now}}}}}
	add := func(f flow.Flow, viaService bool) {
		row, _ := history.RowOf(new(flow.ToEvent(&f)), func(string) bool { return false })
		row.ViaService = viaService
		record.Add(row)
	}

	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		port, err := strconv.ParseUint(fields[2], 10, 16)
		require.NoError(t, err)
		f := allowed(fields[0], fields[1], uint16(port))
		if len(fields) > 3 {
			f = denied(fields[0], fields[1], uint16(port))
		}

		for i, end := range []*flow.Peer{&f.Source, &f.Destination} {
			if strings.Contains(fields[i], "/") {
				add(allowed(fields[i], "kube-system/coredns", 53), true)
				add(allowed("monitoring/prometheus", fields[i], 9100), false)
			} else {
				end.End = &flow.End{Labels: identity.ReservedIdentities()[identity.ReservedWorldIPv4], Names: fields[i : i+1]}
			}
		}
		add(f, true)
	}
	return record
}
