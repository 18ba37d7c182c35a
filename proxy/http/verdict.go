package http

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/policy/l7"
	"github.com/weirnet/weir/pkg/policy/whytext"
	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/guard"
)

// refusal is an answer of the proxy in the place of the server.
type refusal struct {
	status int
	reason string // empty for a plain denial
}

func (r *refusal) text() string {
	if r.status != http.StatusForbidden {
		return r.reason
	}
	return strings.TrimSuffix("Access denied: "+r.reason, ": ")
}

const (
	clientLeft      = "the client left before the answer"
	tooManyReadings = "servers can read the path in too many ways" // as package l7 puts it
)

// noAnswer describes err. Errors of parsers may quote traffic, so their text is left out.
func noAnswer(err error) *refusal {
	if errors.Is(err, context.Canceled) {
		return &refusal{http.StatusServiceUnavailable, clientLeft}
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return &refusal{http.StatusServiceUnavailable, "the server cannot be reached: " + op.Err.Error()}
	}
	return &refusal{http.StatusServiceUnavailable, "the server sent no valid answer"}
}

// verdict judges and logs one request, in any version of HTTP.
type verdict struct {
	conn     *conn
	received l7.Received
	record   *wire.HTTP
	sides    []guard.Side
	judged   int  // the number of sides whose rules were asked
	counted  bool // it holds a place of Config.Requests
}

func (v *verdict) describe(c *conn, proto, method, target, host string) {
	v.conn = c
	v.received = l7.Receive(method, target, host, nil)
	if v.received.Host == "" && method != "" {
		v.received.Host = c.flow.Server.String()
	}

	path := v.received.Path()
	if c.server.config.Guard.LogsQuery() {
		path = v.received.Target
	}
	host = v.received.Host[strings.LastIndexByte(v.received.Host, '@')+1:] // without a password
	v.record = &wire.HTTP{Protocol: clip(proto, 8), Method: clip(method, 32), Host: clip(host, 260), Path: clip(path, 1024)}
}

// start reads the current rules and counts the request. The caller must call release.
func (v *verdict) start(c *conn, proto, method, target, host string) *refusal {
	v.describe(c, proto, method, target, host)
	var err error
	if v.sides, err = c.flow.Rules(); err != nil {
		return &refusal{http.StatusServiceUnavailable, err.Error()}
	}

	v.counted = c.server.config.Requests.Take(c.flow.Tuple)
	if !v.counted {
		c.count(wire.LimitRequests)
		return &refusal{http.StatusServiceUnavailable, "too many requests are in progress"}
	}
	c.requests.Add(1)
	return nil
}

func (v *verdict) release() {
	if v.counted {
		v.conn.requests.Add(-1)
		v.conn.server.config.Requests.Release(v.conn.flow.Tuple)
	}
}

// judge asks the rules of both ends, whose actions change the headers.
func (v *verdict) judge(headers l7.Headers) *refusal {
	v.received.Headers = headers
	for i := range v.sides {
		d, reason := v.received.Match(v.sides[i].Sets[:]...)
		if bare := v.received; !d.Allowed && bare.Target != bare.Path() {
			bare.Target = bare.Path()
			if without, _ := bare.Match(v.sides[i].Sets[:]...); without.Allowed {
				v.sides[i].Access.Reason = whytext.DeniedForQuery // the client learns nothing about the rules
			}
		}

		v.judged++
		if !v.sides[i].Decide(d) {
			if reason == tooManyReadings {
				v.conn.count(wire.LimitPathReadings)
			}
			return &refusal{http.StatusForbidden, reason}
		}

		for _, m := range d.Mismatches {
			v.record.Mismatches = append(v.record.Mismatches, m.Name)
		}
		l7.Act(headers, d.Mismatches)
	}
	return nil
}

// headerFilter is l7.HeaderFilter for both ends.
func headerFilter(sides []guard.Side) func(name string) bool {
	sets := make([]*l7.Set, 0, 4)
	for i := range sides {
		sets = append(sets, sides[i].Sets[:]...)
	}
	return l7.HeaderFilter(sets...)
}

// eachChange calls set for the headers that differ; a deleted one has no values.
func eachChange(before, after http.Header, set func(name string, values []string)) {
	for name := range before {
		if after[name] == nil {
			set(name, nil)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(after)) {
		if !slices.Equal(before[name], after[name]) {
			set(name, after[name])
		}
	}
}

// bothEnds reports whether the rules of each end pass a test, or are only audited.
func bothEnds(sides []guard.Side, test func(...*l7.Set) bool) bool {
	for i := range sides {
		if !sides[i].Audits() && !test(sides[i].Sets[:]...) {
			return false
		}
	}
	return true
}

// isRestricted reports whether some request would be denied or changed, so that none may hide in another.
func isRestricted(sides []guard.Side) bool { return !bothEnds(sides, l7.AllowsAll) }

// log makes a record for each end that has judged, or else for the first.
func (v *verdict) log(status int, reason string) {
	v.record.Status = status
	for i := range min(cmp.Or(v.judged, 1), len(v.sides)) {
		a := v.sides[i].Access
		a.HTTP = v.record
		a.Reason = cmp.Or(reason, a.Reason)
		a.Latency = time.Since(a.Time)
		v.conn.server.config.Guard.Log(a)
	}
}

// clip returns at most n bytes of printable ASCII. They are a copy, so that a record does not
// keep a long request alive.
func clip(s string, n int) string {
	out := make([]byte, 0, 128)
	for i := 0; i < len(s) && len(out) < n; i++ {
		if s[i] <= ' ' || s[i] >= 0x7f {
			out = append(out, fmt.Sprintf("%%%02X", s[i])...)
		} else {
			out = append(out, s[i])
		}
	}
	return string(out[:min(n, len(out))])
}
