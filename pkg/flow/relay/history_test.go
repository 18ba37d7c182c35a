package relay

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/types"
)

// recorded is a node that has seen some ports at the beginning of an hour.
type recorded struct {
	first, last uint16
	hour        int64
}

func (n *recorded) History(_ context.Context, since time.Time, _ string, _ bool) *history.Record {
	at, addr, end := time.Unix(n.hour*3600, 0), netip.MustParseAddr("192.0.2.1"), &history.End{}
	r := &history.Record{Nodes: []history.Coverage{{Watched: []history.Interval{{From: at, To: at.Add(time.Hour)}}}}}
	for port := n.first; port <= n.last && !at.Before(since); port++ {
		r.Add(history.Row{Key: history.Key{From: end, To: end, Protocol: types.ProtoTCP, Port: port, Outcome: history.Allowed},
			First: at, Last: at, Days: 1, Example: history.Example{FromAddr: addr, ToAddr: addr}})
	}
	return r
}

func TestRecordsAreMergedAndMissingNodesNamed(t *testing.T) {
	c := start(t, time.Minute)
	c.agents["a"].Recorder, c.agents["b"].Recorder = &recorded{1, 2000, 1}, &recorded{1000, 3000, 1}
	c.targets["old"], _ = serve(t, struct{ transport.Services }{c.agents["a"]}, "")
	c.relay.Set(c.targets)
	c.stop["c"]()
	record, err := c.History(t.Context(), &flowv1.GetHistoryRequest{})
	require.NoError(t, err)
	require.Len(t, record.Rows(), 3000)
	require.Regexp(t, `^\[node c: its agent does not answer.* node old: its agent is too old`, record.Summary("").Gaps)
}

func TestTheUnionOutlivesNodesAndTheRelay(t *testing.T) {
	dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
	c := start(t, time.Minute)
	c.agents["a"].Recorder, c.agents["b"].Recorder, c.agents["c"].Recorder = &recorded{1, 1, 1}, &recorded{2, 2, 1}, &recorded{3, 3, 1}
	keep := c.relay.KeepHistory(dir, 35, log)
	for _, stopped := range []bool{false, true} {
		vanished, err := c.relay.fetchHistory(t.Context())
		require.NoError(t, err)
		require.Equal(t, stopped, vanished)
		c.stop["b"]()
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	keep(ended)

	c = start(t, time.Minute) // a has lost its disk, b is down, and c has left
	c.agents["a"].Recorder = &recorded{4, 4, 3}
	c.stop["b"]()
	delete(c.targets, "c")
	c.relay.Set(c.targets)
	c.relay.KeepHistory(dir, 35, log)
	record, err := c.History(t.Context(), &flowv1.GetHistoryRequest{})
	require.NoError(t, err)
	require.Len(t, record.Rows(), 4)
	require.True(t, record.Nodes[2].Gone)
	require.Regexp(t, `^\[node a did not record for 1h0m0s node b: its agent does not answer.*weir status]$`, record.Summary("").Gaps)
}

// keeping starts a relay with a directory, whose nodes have each recorded one row.
func keeping(t *testing.T, dir string) cluster {
	c := start(t, time.Minute)
	for name, port := range map[string]uint16{"a": 1, "b": 2, "c": 3} {
		c.agents[name].Recorder = &recorded{port, port, 1}
	}
	c.relay.KeepHistory(dir, 35, slog.New(slog.DiscardHandler))
	_, err := c.relay.fetchHistory(t.Context())
	require.NoError(t, err)
	return c
}

func (c cluster) save() bool { return c.relay.union.save(slog.New(slog.DiscardHandler)) }

func (c cluster) gaps(t *testing.T) string {
	record, err := c.History(t.Context(), &flowv1.GetHistoryRequest{})
	require.NoError(t, err)
	return strings.Join(record.Summary("").Gaps, "\n")
}

func TestAHistoryThatCannotBeSavedIsAGap(t *testing.T) {
	dir := t.TempDir()
	obstacle := filepath.Join(dir, history.FileName+".previous")
	c := keeping(t, dir)
	require.True(t, c.save())
	require.Empty(t, c.gaps(t))

	require.NoError(t, os.Mkdir(obstacle, 0o700))
	require.False(t, c.save())
	require.Contains(t, c.gaps(t), "the history cannot be saved")

	require.NoError(t, os.Remove(obstacle))
	require.Contains(t, keeping(t, dir).gaps(t), "ended before it could save", "had it ended now")

	require.True(t, c.save())
	require.Empty(t, c.gaps(t))
	require.Empty(t, keeping(t, dir).gaps(t))
}

func TestADamagedHistoryStaysAGapForTheTimeBeforeIt(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, history.FileName), []byte("damaged"), 0o600))
	require.Contains(t, keeping(t, dir).gaps(t), "could not read its history")

	c := keeping(t, dir) // after a crash
	require.Contains(t, c.gaps(t), "rows of nodes that left before")
	require.True(t, c.save())

	c = keeping(t, dir)
	require.Contains(t, c.gaps(t), "rows of nodes that left before")
	require.Empty(t, c.relay.union.coverage(nil, time.Now().Add(time.Minute)))
}

func TestWhatExceedsTheRelaysMemoryIsAGap(t *testing.T) {
	const share = 8 << 10 // for about 20 rows
	limited := func() cluster {
		c := start(t, time.Minute)
		c.relay.memory = newMemory(share)
		c.agents["a"].Recorder, c.agents["b"].Recorder = &recorded{1, 15, 1}, &recorded{16, 30, 1}
		c.agents["c"].Recorder = &recorded{31, 45, 1}
		return c
	}
	require.Contains(t, limited().gaps(t), "the answer has no room for all its rows")

	dir := t.TempDir()
	c := keeping(t, dir)
	fetched := c.relay.union.rows(time.Time{}, "")
	for i := range 100 {
		r := *fetched.Rows()[0]
		r.From = &history.End{Workload: fmt.Sprint("Deployment/", i)}
		c.relay.union.table.Add(r, r.Last)
	}
	require.True(t, c.save())

	c = limited()
	c.relay.KeepHistory(dir, 35, slog.New(slog.DiscardHandler))
	require.Regexp(t, `node \(relay\) lost \d+ events`, c.gaps(t))
	kept := c.relay.union.rows(time.Time{}, "")
	require.InDelta(t, share, kept.Bytes(), share/4)
}
