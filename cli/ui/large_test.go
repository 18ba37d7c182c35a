package ui

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/types"
)

func TestAFolderThatIsTooLargeForATableShowsWhatIsAllowed(t *testing.T) {
	s := simulate.Sketch{Cluster: "default", Mode: types.ModeAlways}
	for i := range 3200 {
		s.Pods = append(s.Pods, simulate.SketchedPod{Namespace: fmt.Sprint("team-", i), Name: "app"})
	}
	v := &FolderView{Path: t.TempDir(), Read: func() (FolderInput, error) { return FolderInput{Sketch: s}, nil }}

	answer, err := v.Table()
	require.NoError(t, err)
	fields := answer.(map[string]any)
	require.Contains(t, fields["leftOut"], "Only the allowed connections are shown")
	require.Equal(t, "Namespaces: 3200", fields["summary"].([]simulate.SummarySection)[3].Title)

	x, _, err := v.Explain("node>team-7/app:all")
	require.NoError(t, err)
	require.Equal(t, "allow", x.VerdictNow)
	_, _, err = v.Explain("team-1/app>team-7/app:all")
	require.ErrorContains(t, err, "no such cell")
}

// emptyRings is an agent without recent flows.
type emptyRings struct {
	observerpb.UnimplementedObserverHandler
	flowv1.UnimplementedFlowsHandler
}

func (emptyRings) GetMap(context.Context, *flowv1.GetMapRequest) (*flowv1.GetMapResponse, error) {
	return &flowv1.GetMapResponse{}, nil
}

// pageOfTeams has a snapshot with one connection in each namespace.
func pageOfTeams(t *testing.T, teams int) *Page {
	var rows []*history.Row
	for i := range teams {
		rows = append(rows, call(fmt.Sprintf("team-%d/web", i), fmt.Sprintf("team-%d/db", i), 5432))
	}
	s := recordedAt(noon, rows...)
	s.connect()
	s.expires = time.Now().Add(time.Hour)

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go func() {
		_ = transport.Serve(t.Context(), listener, "", transport.Handler(emptyRings{}), slog.New(slog.DiscardHandler)) // it ends with the test
	}()
	source := transport.NewClient(transport.Target{Address: listener.Addr().String()})
	t.Cleanup(source.Close)

	noFilters := func(string) (*flowv1.Filters, error) { return &flowv1.Filters{}, nil }
	return &Page{Source: source, Filters: noFilters, history: &historyCache{recent: []*snapshot{s}}}
}

func TestOnlyALargeMapIsCutToTheChosenNamespace(t *testing.T) {
	poll := func(p *Page, namespace string) (edges int, only string) {
		text, err := p.mapOf(t.Context(), "", "", namespace)
		require.NoError(t, err)
		var answer struct {
			Edges []any
			Only  string
		}
		require.NoError(t, json.Unmarshal(text, &answer))
		return len(answer.Edges), answer.Only
	}

	edges, only := poll(pageOfTeams(t, 10), "team-3")
	require.Equal(t, 10, edges)
	require.Empty(t, only)

	large := pageOfTeams(t, maxUnchosenEdges+1)
	edges, only = poll(large, "team-3")
	require.Equal(t, 1, edges)
	require.Equal(t, "team-3", only)
	require.Less(t, testing.AllocsPerRun(1, func() { poll(large, "team-4") }), float64(maxUnchosenEdges), "a further poll draws nothing again")

	edges, only = poll(large, outside)
	require.Equal(t, maxUnchosenEdges+1, edges, "the earlier polls have not changed the snapshot")
	require.Empty(t, only)
}

func TestAnotherFilterDrawsTheRecordAgain(t *testing.T) {
	s := recordedAt(noon, call("shop/web", "shop/db", 5432), call("shop/web", "shop/api", 80))
	s.connect()
	toDB := func(f *flow.Flow) bool { return strings.HasSuffix(f.Destination.Workload, "/db") }

	require.Len(t, s.drawRecord("", anyFlow).edges, 2)
	require.Len(t, s.drawRecord("--to shop/db", toDB).edges, 1)
}
