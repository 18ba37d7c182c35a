package otlp

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	"google.golang.org/protobuf/proto"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/types"
)

// see adds the rows of the first ports at an hour.
func see(s *history.Set, ports uint16, hour int) {
	at, addr := time.Date(2026, 3, 1, hour, 0, 0, 0, time.UTC), netip.MustParseAddr("192.0.2.1")
	for port := range ports {
		end := &history.End{Labels: []string{fmt.Sprint("k8s:app=", port)}}
		s.Add(history.Row{Key: history.Key{From: end, To: end, Protocol: types.ProtoTCP, Port: port, Outcome: history.Allowed},
			First: at, Last: at, Days: 1, Example: history.Example{FromAddr: addr, ToAddr: addr}})
	}
}

func TestARowIsSentWhenNewThenDailyAndAgainIfRefused(t *testing.T) {
	var requests, received atomic.Int64
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var logs logspb.LogsData
		body, _ := io.ReadAll(r.Body)
		if requests.Add(1) == 2 {
			http.Redirect(w, r, "/login", http.StatusFound)
		} else if assert.NoError(t, proto.Unmarshal(body, &logs)) {
			received.Add(int64(len(logs.ResourceLogs[0].ScopeLogs[0].LogRecords)))
		}
	}))
	defer collector.Close()
	var rows history.Set
	e := Exporter{URL: collector.URL, Rows: rows.Rows, Warnings: health.New()}
	for _, step := range []struct{ hour, sent, warnings int }{{1, batchRows, 1}, {2, 1200 - batchRows, 0}, {3, 0, 0}, {25, 1200, 0}} {
		see(&rows, 1200, step.hour)
		e.round(t.Context())
		require.EqualValues(t, step.sent, received.Swap(0))
		require.Len(t, e.Warnings.List(), step.warnings)
	}
}
