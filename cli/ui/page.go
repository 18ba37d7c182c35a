package ui

import (
	"context"
	"crypto/subtle"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/flow/wire"
)

//go:embed page
var files embed.FS

const (
	callTimeout   = 30 * time.Second
	maxDraft      = 1 << 20 // bytes
	firstFlows    = 1000    // flows with which the table starts
	maxFirstFlows = 5000    // as many as it keeps

	contentPolicy = "default-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"
)

// Page is the server of the page. It needs Secret, and either Folder or Source, Filters and Diff.
type Page struct {
	Secret string // the first segment of all paths
	Source *transport.Client
	// Filters parses the filter flags of weir observe.
	Filters func(text string) (*flowv1.Filters, error)
	// Diff describes the effect of replacing the policy kind/namespace/name by a draft in
	// YAML. An empty draft deletes the policy. After an empty line, each line is a change, or if
	// indented a detail of one.
	Diff func(id string, draft []byte) (string, error)
	// Folder is shown instead of flows.
	Folder directory
	// SelectorKeys returns the keys in the spec.selector of a workload, as Kind/name. It may be nil.
	SelectorKeys func(ctx context.Context, namespace, workload string) ([]string, error)
	// Unapplied is judged against the history, and the map shows what it would cut. It may be nil.
	Unapplied unappliedFiles

	history   *historyCache
	settled   *settledCache
	unapplied *unappliedCache
}

// routes serves the files and the questions of the page.
func (p *Page) routes() http.Handler {
	static, _ := fs.Sub(files, "page") // the name is valid
	p.history = &historyCache{source: p.Source, audits: auditReview{explain: p.judge, verdicts: map[uint64]presentVerdict{}}}
	p.settled = &settledCache{reports: map[string]cachedReport{}}
	p.unapplied = &unappliedCache{files: p.Unapplied}

	mux := http.NewServeMux()
	mux.Handle("GET /", http.FileServerFS(static))
	for pattern, handler := range p.handlers() {
		mux.HandleFunc(pattern, handler)
	}
	return mux
}

// handlers returns the questions of the page by their patterns.
func (p *Page) handlers() map[string]http.HandlerFunc {
	if p.Folder != nil {
		return map[string]http.HandlerFunc{
			"GET /api/table": p.table,
			"GET /api/flow":  p.explain,
			"GET /api/stamp": p.stamp,
		}
	}
	return map[string]http.HandlerFunc{
		"GET /api/table":      p.table,
		"GET /api/flow":       p.explain,
		"GET /api/status":     answer(p.status),
		"GET /api/namespaces": answer(p.namespaceMenu),
		"GET /api/policies":   answer(p.policies),
		"GET /api/endpoints":  answer(p.endpoints),
		"GET /api/{question}": refuseQuestion,
		"GET /api/map":        p.drawMap,
		"GET /api/open":       p.openWorkloads,
		"GET /api/settled":    p.settledWorkloads,
		"GET /api/unapplied":  p.unappliedEffects,
		"GET /api/stream":     p.stream,
		"POST /api/diff":      p.diff,
	}
}

// Routes returns the patterns of the page's questions, for test/bench/commands.
func (p *Page) Routes() []string { return slices.Sorted(maps.Keys(p.handlers())) }

func setHeaders(h http.Header, policy string) {
	h.Set("Content-Security-Policy", policy)
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
}

// Handler serves the page at /SECRET/.
func (p *Page) Handler() http.Handler {
	inner := http.StripPrefix("/"+p.Secret, p.routes())
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		setHeaders(w.Header(), contentPolicy)
		secret, _, below := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
		if !below || subtle.ConstantTimeCompare([]byte(secret), []byte(p.Secret)) != 1 {
			http.Error(w, "Open the whole address that weir ui printed; it changes with each start.", http.StatusForbidden)
			return
		}
		inner.ServeHTTP(w, r)
	})
}

// answer serves a question whose answer is one message. ask gets the parameter q.
func answer(ask func(ctx context.Context, argument string) (proto.Message, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
		defer cancel()
		m, err := ask(ctx, r.FormValue("q"))
		var text []byte
		if err == nil {
			text, err = protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(m)
		}
		reply(w, "application/json", text, err)
	}
}

func (p *Page) status(ctx context.Context, _ string) (proto.Message, error) {
	return p.Source.GetStatus(ctx, &flowv1.GetStatusRequest{})
}

func (p *Page) namespaceMenu(ctx context.Context, _ string) (proto.Message, error) {
	return p.namespaces(ctx)
}

func (p *Page) policies(ctx context.Context, detail string) (proto.Message, error) {
	return p.Source.ListPolicies(ctx, &flowv1.ListPoliciesRequest{Detail: detail})
}

func (p *Page) endpoints(ctx context.Context, detail string) (proto.Message, error) {
	return p.Source.ListEndpoints(ctx, &flowv1.ListEndpointsRequest{Detail: detail})
}

func refuseQuestion(w http.ResponseWriter, r *http.Request) {
	reply(w, "", nil, fmt.Errorf("%q is not a question of the page", r.PathValue("question")))
}

// withFields returns the JSON of a message with further fields.
func withFields(m proto.Message, more map[string]any) ([]byte, error) {
	var fields map[string]json.RawMessage
	text, err := protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(m)
	if err := errors.Join(err, json.Unmarshal(text, &fields)); err != nil {
		return nil, err
	}
	for name, value := range fields {
		more[name] = value
	}
	return json.Marshal(more)
}

// reply writes an answer, or an error as a sentence for the page.
func reply(w http.ResponseWriter, contentType string, body []byte, err error) {
	if failed, ok := errors.AsType[*connect.Error](err); ok {
		if !connect.IsWireError(err) {
			w.Header().Set("Weir-No-Answer", "true") // the message is that of a connection, and page/server.js explains it
		}
		http.Error(w, failed.Message(), http.StatusBadGateway)
	} else if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
	} else {
		w.Header().Set("Content-Type", contentType)
		w.Write(body)
	}
}

// stream answers with the lines of followFlows as they come.
func (p *Page) stream(w http.ResponseWriter, r *http.Request) {
	out, lines := http.NewResponseController(w), newBatches(w)
	defer lines.flush()
	w.Header().Set("Content-Type", "application/x-ndjson")
	begun := false
	err := p.followFlows(r, func() { begun = true; out.Flush() }, lines)
	if !begun {
		reply(w, "text/plain", nil, err)
	}
}

// followFlows follows flows as lines of JSON: events of GET /flow, and notices of the type "node".
func (p *Page) followFlows(r *http.Request, subscribed func(), lines io.Writer) error {
	filters, err := p.Filters(r.FormValue("q"))
	begin, badTime := since(r.FormValue("since"))
	if err := errors.Join(err, badTime); err != nil {
		return err
	}

	number := uint64(firstFlows)
	if last, err := strconv.ParseUint(r.FormValue("last"), 10, 32); err == nil && last > 0 { // Filters has refused a wrong one
		number = min(last, maxFirstFlows)
	}
	q := &observerpb.GetFlowsRequest{Number: number, Follow: true, Since: begin, Whitelist: menuFilters(r), Weir: &flowv1.StreamOptions{Filters: filters, Events: true}}
	return p.Source.EachFlow(r.Context(), q, subscribed, func(m *observerpb.GetFlowsResponse) error {
		if status := m.GetNodeStatus(); status != nil {
			return json.NewEncoder(lines).Encode(map[string]any{"type": "node", "time": m.Time.AsTime(), "text": wire.NodeNotice(status)})
		}
		_, err := fmt.Fprintln(lines, m.GetEvent())
		return err
	})
}

func (p *Page) diff(w http.ResponseWriter, r *http.Request) {
	draft, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxDraft))
	var text string
	if err == nil {
		text, err = p.Diff(r.URL.Query().Get("q"), draft)
	}
	reply(w, "text/plain; charset=utf-8", []byte(text), err)
}
