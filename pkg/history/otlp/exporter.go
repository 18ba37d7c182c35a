package otlp

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"time"

	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	logspb "go.opentelemetry.io/proto/otlp/logs/v1"
	resourcepb "go.opentelemetry.io/proto/otlp/resource/v1"
	"google.golang.org/protobuf/proto"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/util/spell"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	interval     = time.Minute
	longestPause = 8 * interval     // after rounds that failed
	timeout      = 20 * time.Second // of a request
	exitTimeout  = 3 * time.Second  // of the last round
	batchRows    = 200              // about 400 KB, while proxies often take 1 MiB

	// maxRefusals in a row end a round. They suffice to find some bad rows in a batch, and spare a collector that refuses all.
	maxRefusals = 32

	code = "history-export"
)

// Exporter is for one goroutine.
type Exporter struct {
	URL           string // with the path, usually /v1/logs
	Cluster, Node string
	Rows          func() []*history.Row
	Warnings      *health.Registry

	sent      map[history.Key]delivery
	queue     [][]*history.Row // it outlasts a round, so that a batch that was split is never sent whole again
	refusal   string           // the reason of the last row that was given up
	pauses    wait.Backoff     // after rounds that failed in a row
	notBefore time.Time        // by Retry-After
}

// state is the part of a row whose change is sent.
type state struct {
	day        int64
	days       uint64
	viaService bool
}

func stateOf(r *history.Row) state { return state{history.Day(r.Last), r.Days, r.ViaService} }

// delivery is the state in which a row was last sent.
type delivery struct {
	state
	refused bool
}

// Run sends each minute, more rarely while that fails, and once more when ctx ends.
func (e *Exporter) Run(ctx context.Context) {
	for wait.Sleep(ctx, e.pause()) {
		e.round(ctx)
	}
	if time.Now().Before(e.notBefore) {
		return
	}

	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), exitTimeout)
	defer cancel()
	e.round(last)
}

// pause returns the time until the next round, which doubles with each failed one, also if its request is not repeated.
// It has jitter after a failure, so that the nodes do not return all at once.
func (e *Exporter) pause() time.Duration {
	backoff := e.pauses.Last
	if backoff == 0 {
		return interval
	}
	return max(backoff, time.Until(e.notBefore)) + rand.N(backoff/4)
}

func (e *Exporter) round(ctx context.Context) {
	failure := e.sendQueue(ctx)
	if failure == "" {
		e.fillQueue()
		failure = e.sendQueue(ctx)
	}

	e.pauses.First, e.pauses.Limit = interval, longestPause
	if failure == "" {
		e.pauses.Reset()
	} else {
		e.pauses.Next()
	}
	e.warn(failure)
}

// fillQueue queues the rows that have changed since they were last sent. It forgets those that have left the history.
func (e *Exporter) fillQueue() {
	var due []*history.Row
	sent := make(map[history.Key]delivery, len(e.sent))
	for _, r := range e.Rows() {
		if last := e.sent[r.Key]; last.state == stateOf(r) {
			sent[r.Key] = last
		} else {
			due = append(due, r)
		}
	}
	e.sent = sent
	e.queue = slices.Collect(slices.Chunk(due, batchRows))
}

// sendQueue returns why the round must end, or "" when it has emptied the queue.
func (e *Exporter) sendQueue(ctx context.Context) (failure string) {
	for refusals := 0; len(e.queue) > 0; {
		batch := e.queue[0]
		o := e.post(ctx, batch)
		switch {
		case o.action == retry:
			e.notBefore = time.Now().Add(o.retryAfter)
			return o.reason
		case o.action == split && len(batch) > 1:
			half := len(batch) / 2
			e.queue = slices.Replace(e.queue, 0, 1, batch[:half], batch[half:])
		default:
			e.settle(batch, o)
			e.queue = slices.Delete(e.queue, 0, 1)
		}

		refusals++
		if o.action == proceed {
			refusals = 0
		}
		if o.action == skip || refusals == maxRefusals {
			return o.reason
		}
	}
	return ""
}

// settle notes a batch that is not sent again. A partial success does not say which rows it lacks, so the first ones stand for them.
func (e *Exporter) settle(batch []*history.Row, o outcome) {
	for i, r := range batch {
		e.sent[r.Key] = delivery{stateOf(r), o.action != proceed || uint64(i) < o.rejected}
	}
	e.refusal = cmp.Or(o.reason, e.refusal)
}

func (e *Exporter) warn(failure string) {
	refused := 0
	for _, d := range e.sent {
		if d.refused {
			refused++
		}
	}

	var texts []string
	next := "check the collector and history-otlp-url; the agent tries again by itself"
	if failure != "" && len(e.queue) > 0 {
		texts = append(texts, "the collector lacks rows of the history: "+failure)
	}
	if refused > 0 {
		texts = append(texts, fmt.Sprintf("the collector has refused %s of the history: %s", spell.Count(refused, "row"), e.refusal))
		next = "check the collector and history-otlp-url; then restart the agent, which sends all rows again"
	}

	if len(texts) == 0 {
		e.Warnings.Clear(code, "")
		return
	}
	e.Warnings.Set(health.Warning{Code: code, Text: strings.Join(texts, "; "), Next: next})
}

func (e *Exporter) post(ctx context.Context, rows []*history.Row) outcome {
	body, err := e.encode(rows)
	if err != nil {
		return outcome{action: split, reason: err.Error()}
	}

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, e.URL, bytes.NewReader(body))
	if err != nil {
		return outcome{action: retry, reason: err.Error()}
	}
	request.Header.Set("Content-Type", contentType)

	// A redirect to a login page would look like success.
	client := http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	response, err := client.Do(request)
	if err != nil {
		return outcome{action: retry, reason: err.Error()}
	}
	defer func() { _ = response.Body.Close() }()

	o := outcomeOf(response)
	if o.reason != "" {
		o.reason = e.URL + " answers with " + o.reason
	}
	return o
}

// encode uses LogsData, which is encoded like the service's request. The package of that would link gRPC.
func (e *Exporter) encode(rows []*history.Row) ([]byte, error) {
	logs := &logspb.ScopeLogs{Scope: &commonpb.InstrumentationScope{Name: history.LogScope, Version: fmt.Sprint(history.Version)}}
	now := uint64(time.Now().UnixNano()) // engines refuse old logs
	for _, r := range rows {
		body, err := r.LogBody()
		if err != nil {
			return nil, err
		}

		port := &commonpb.AnyValue{Value: &commonpb.AnyValue_IntValue{IntValue: int64(r.Port)}}
		logs.LogRecords = append(logs.LogRecords, &logspb.LogRecord{
			TimeUnixNano:         now,
			ObservedTimeUnixNano: now,
			Body:                 text(string(body)),
			Attributes: []*commonpb.KeyValue{
				attribute("source.namespace", r.From.Namespace()),
				attribute("source.workload", r.From.Workload),
				attribute("destination.namespace", r.To.Namespace()),
				attribute("destination.workload", r.To.Workload),
				{Key: "destination.port", Value: port},
				attribute("outcome", r.Outcome),
			},
		})
	}

	resource := &resourcepb.Resource{Attributes: []*commonpb.KeyValue{
		attribute("service.name", "weir-agent"),
		attribute("k8s.cluster.name", e.Cluster),
		attribute("k8s.node.name", e.Node),
	}}
	batch := &logspb.ResourceLogs{Resource: resource, ScopeLogs: []*logspb.ScopeLogs{logs}}
	return proto.Marshal(&logspb.LogsData{ResourceLogs: []*logspb.ResourceLogs{batch}})
}

func text(s string) *commonpb.AnyValue {
	return &commonpb.AnyValue{Value: &commonpb.AnyValue_StringValue{StringValue: s}}
}

func attribute(key, value string) *commonpb.KeyValue {
	return &commonpb.KeyValue{Key: key, Value: text(spell.Printable(value))}
}
