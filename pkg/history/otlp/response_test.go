package otlp

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/history"
)

const testRows = 500

// export is an exporter with its collector, which knows each row by its port.
type export struct {
	Exporter
	rows history.Set

	mu       sync.Mutex
	requests []string
	accepted int
}

// newExport lets respond return the status of each request, and write its body if that is 200.
func newExport(t *testing.T, respond func(w http.ResponseWriter, request int, ports []int64) int) *export {
	x := &export{}
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var logs logspb.LogsData
		body, _ := io.ReadAll(r.Body)
		assert.NoError(t, proto.Unmarshal(body, &logs))
		var ports []int64
		for _, record := range logs.ResourceLogs[0].ScopeLogs[0].LogRecords {
			ports = append(ports, record.Attributes[4].Value.GetIntValue())
		}

		x.mu.Lock()
		defer x.mu.Unlock()
		x.requests = append(x.requests, fmt.Sprint(ports))
		if status := respond(w, len(x.requests), ports); status != http.StatusOK {
			w.WriteHeader(status)
		} else {
			x.accepted += len(ports)
		}
	}))
	t.Cleanup(collector.Close)

	see(&x.rows, testRows, 1)
	x.Exporter = Exporter{URL: collector.URL, Rows: x.rows.Rows, Warnings: health.New()}
	return x
}

// rounds returns the figures of the collector after some more rounds.
func (x *export) rounds(t *testing.T, n int) (accepted, requests, repeated int) {
	for range n {
		x.round(t.Context())
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.accepted, len(x.requests), len(x.requests) - len(slices.Compact(slices.Sorted(slices.Values(x.requests))))
}

func statusIf(refused bool, status int) int {
	if refused {
		return status
	}
	return http.StatusOK
}

func TestABatchThatIsTooLargeArrivesInParts(t *testing.T) {
	x := newExport(t, func(_ http.ResponseWriter, _ int, ports []int64) int { return statusIf(len(ports) > 30, 413) })
	accepted, _, repeated := x.rounds(t, 1)
	require.Equal(t, testRows, accepted)
	require.Zero(t, repeated)
	require.Empty(t, x.Warnings.List())
}

func TestABadRowIsSkippedWithAWarningUntilItChanges(t *testing.T) {
	x := newExport(t, func(_ http.ResponseWriter, request int, ports []int64) int {
		return statusIf(request < 15 && slices.Contains(ports, 7), 400)
	})
	accepted, _, repeated := x.rounds(t, 3)
	require.Equal(t, testRows-1, accepted)
	require.Zero(t, repeated)
	require.Regexp(t, "refused 1 row .*status 400", x.Warnings.List()[0].Text)

	see(&x.rows, testRows, 25)
	accepted, _, _ = x.rounds(t, 1)
	require.Equal(t, 2*testRows-1, accepted)
	require.Empty(t, x.Warnings.List())
}

func TestAnOutageDoesNotBringARefusedBatchBack(t *testing.T) {
	x := newExport(t, func(_ http.ResponseWriter, request int, _ []int64) int {
		return statusIf(request <= 2, []int{503, 413}[request%2])
	})
	accepted, _, _ := x.rounds(t, 2)
	require.Equal(t, testRows, accepted)
	require.NotContains(t, x.requests[1:], x.requests[0])
}

func TestACollectorThatRefusesAllGetsFewRequests(t *testing.T) {
	x := newExport(t, func(http.ResponseWriter, int, []int64) int { return 400 })
	_, requests, repeated := x.rounds(t, 2)
	require.Equal(t, 2*maxRefusals, requests)
	require.Zero(t, repeated)
}

func TestOnlyTheRetryableStatusesAreRetried(t *testing.T) {
	for status, retried := range map[int]bool{429: true, 502: true, 503: true, 504: true, 401: false, 404: false, 408: false, 500: false} {
		x := newExport(t, func(_ http.ResponseWriter, request int, _ []int64) int { return statusIf(request == 1, status) })
		_, requests, _ := x.rounds(t, 1)
		require.Equal(t, 1, requests, status)
		require.Contains(t, x.Warnings.List()[0].Text, fmt.Sprint("status ", status))

		accepted, _, repeated := x.rounds(t, 2)
		if retried {
			require.Equal(t, []int{testRows, 1, 0}, []int{accepted, repeated, len(x.Warnings.List())}, status)
		} else {
			require.Equal(t, []int{testRows - batchRows, 0, 1}, []int{accepted, repeated, len(x.Warnings.List())}, status)
		}
	}
}

func TestRetryAfterHoldsBackTheNextRoundAndTheLast(t *testing.T) {
	for _, header := range []string{"7200", time.Now().Add(2 * time.Hour).UTC().Format(http.TimeFormat)} {
		x := newExport(t, func(w http.ResponseWriter, _ int, _ []int64) int {
			w.Header().Set("Retry-After", header)
			return 429
		})
		x.rounds(t, 1)
		require.InDelta(t, 2, x.pause().Hours(), 0.5, header)

		ended, cancel := context.WithCancel(t.Context())
		cancel()
		x.Run(ended)
		_, requests, _ := x.rounds(t, 0)
		require.Equal(t, 1, requests)
	}
}

func TestThePauseGrowsWhileRoundsFail(t *testing.T) {
	x := newExport(t, func(_ http.ResponseWriter, request int, _ []int64) int { return statusIf(request <= 5, 503) })
	for _, minutes := range []float64{1, 2, 4, 8, 8, 1} {
		x.rounds(t, 1)
		require.InEpsilon(t, minutes, x.pause().Minutes(), 0.25)
	}
}

// threeRejected is an ExportLogsServiceResponse.
const threeRejected = "\x0a\x0b" + "\x08\x03" + "\x12\x07too old"

func TestAPartialSuccessWarnsAndIsNotRepeated(t *testing.T) {
	x := newExport(t, func(w http.ResponseWriter, request int, _ []int64) int {
		if request == 1 {
			_, _ = io.WriteString(w, threeRejected)
		}
		return http.StatusOK
	})
	accepted, _, _ := x.rounds(t, 2)
	require.Equal(t, testRows, accepted)
	require.Regexp(t, `refused 3 rows .*"too old"`, x.Warnings.List()[0].Text)
}

func FuzzPartialSuccess(f *testing.F) {
	f.Add([]byte(threeRejected))
	f.Fuzz(func(t *testing.T, body []byte) {
		o := partialSuccess(body)
		require.Equal(t, o.rejected > 0, o.reason != "")
		require.NotContains(t, o.reason, "\n")

		wrapped := protowire.AppendBytes(protowire.AppendTag(nil, fieldMessage, protowire.BytesType), body)
		require.Equal(t, string(body), string(field(wrapped, fieldMessage, protowire.BytesType)))
	})
}
