package suggest

import (
	"cmp"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/api"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/l7"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// requests holds what passed the proxy: "METHOD PATH" for HTTP, a name for DNS, tlsPrefix and a name for TLS. nil means
// that the proxy saw nothing; empty means that it refused everything.
type requests map[string]bool

// leg is a flow at one of its ends.
type leg struct {
	flow flowKey
	dir  types.Direction
}

// Limits of the requests that rules list one by one.
const maxRequests, maxRequestBytes = 64, 1000

// anyRest ends a path that the history has cut down to a prefix. No request has this character.
const anyRest = "\x00"

// l7 returns the request of a sighting.
func (s *sighting) l7() gen.FlowRequest {
	if s.row != nil {
		return s.row.Event().L7
	}
	return s.series.Event.L7
}

// request records a request to the proxy at one of its ends.
func (r *recorded) request(s *sighting, f flow, dir types.Direction) {
	q, widened := s.l7(), s.row != nil && s.row.Request.Widened
	key := leg{f.key(), dir}
	if r.requests[key] == nil {
		r.requests[key] = requests{}
	}
	if s.outcomes[dir] == history.Denied || s.allowedBefore[dir] {
		return
	}
	name, err := types.ParseNameMatch(q.Query)
	switch {
	case widened && q.Protocol == "HTTP":
		r.requests[key][q.Method+" "+strings.ToValidUTF8(q.Path, "")+anyRest] = true
	case widened && q.Protocol == "DNS":
		r.requests[key][string(cmp.Or(name, types.AnyName))] = true
	case q.Protocol == "TLS" && f.port.proto == wtypes.ProtoTCP:
		r.requests[key][tlsPrefix+q.ServerName] = true
	case l7.IsToken(q.Method) && f.port.proto == wtypes.ProtoTCP:
		path, _, _ := strings.Cut(q.Path, "?")
		if q.Status == 101 {
			r.upgraded += 1 + s.repeats
		}
		if q.Method == "CONNECT" && path == "" {
			path = q.Host
		}
		r.requests[key][q.Method+" "+strings.ToValidUTF8(path, "")] = true
	case err == nil && !name.IsPattern() && dir == types.Egress && (f.port.proto == wtypes.ProtoTCP || f.port.proto == wtypes.ProtoUDP):
		r.requests[key][string(name)] = true
		for _, text := range q.Addresses {
			if a, err := netip.ParseAddr(text); err == nil {
				r.noteNames(f.from, a, false, string(name))
			}
		}
	default:
		r.skipped += 1 + s.repeats
	}
}

// noteNames records that a pod has got an address for names. Only widening makes patterns; a pod can look up any text.
func (r *recorded) noteNames(asker *end, a netip.Addr, widened bool, names ...string) {
	for _, text := range names {
		if name, err := types.ParseNameMatch(text); err == nil && (widened || !name.IsPattern()) {
			if r.answers[asker.id] == nil {
				r.answers[asker.id] = map[netip.Addr]map[string]bool{}
			}
			r.answers[asker.id][a] = union(r.answers[asker.id][a], requests{string(name): true})
		}
	}
}

func nameSelector(name string) api.FQDNSelector {
	if types.NameMatch(name).IsPattern() {
		return api.FQDNSelector{MatchPattern: name}
	}
	return api.FQDNSelector{MatchName: name}
}

func union(into, more requests) requests {
	if into == nil {
		return maps.Clone(more)
	}
	maps.Copy(into, more)
	return into
}

// proxied returns the flows of a direction with their requests, and without those of which
// the proxy refused everything. An outside address that the pods looked up becomes its names.
func (m *maker) proxied(flows []flow, dir types.Direction) []flow {
	out := make([]flow, 0, len(flows))
	for _, f := range flows {
		seen := m.requests[leg{f.key(), dir}]
		names := m.answers[f.from.id][f.to.addr]
		switch {
		case seen != nil && len(seen) == 0:
		case m.opts.Kind == k8s.KindNetworkPolicy:
			if out = append(out, f); seen != nil {
				m.note("a NetworkPolicy cannot name requests or DNS names, so whole ports and single addresses are allowed")
			}
			if names != nil {
				note := m.ruleNote("%s was the address of %s, and may change", f.to.addr, strings.Join(slices.Sorted(maps.Keys(names)), ", "))
				out[len(out)-1].seen = f.seen.withNote(note)
			}
		case f.to.outside() && names != nil && !f.to.prefix.IsValid() && f.port.number != 53: // a resolver is needed before any lookup
			f.requests = seen
			for name := range names {
				f.to = new(*f.to)
				f.to.name = name
				out = append(out, f)
			}
		default:
			if f.to.outside() && f.port.number != 53 && m.inventory != nil {
				const note = "no DNS lookup was seen for an outside address that has a rule; if it has a name, restart its client and suggest again"
				f.seen = f.seen.withNote(m.ruleNote(note))
			}
			f.requests = seen
			out = append(out, f)
		}
	}
	if slices.ContainsFunc(out, func(f flow) bool { return f.to.name != "" }) {
		for i, f := range out {
			if f.requests == nil && slices.Contains(dnsPorts, f.port) { // the answers were only watched, and must pass the proxy
				out[i].requests = requests{string(types.AnyName): true}
				m.note("toFQDNs opens an address only after a lookup, so restart programs that look a name up only once, such as nginx, when you enforce")
			}
		}
	}
	return out
}

// l7Rules writes requests as rules. Events have no query, so every query is allowed.
func (m *maker) l7Rules(s subject, p port, seen requests) *api.L7Rules {
	out, listed := &api.L7Rules{}, map[[3]string]bool{}
	tooMuch := len(seen) > maxRequests
	for _, r := range slices.Sorted(maps.Keys(seen)) {
		tooMuch = tooMuch || len(r) > maxRequestBytes
		if method, path, isHTTP := strings.Cut(r, " "); isHTTP {
			for _, rule := range m.httpRules(s, method, path) {
				if key := [3]string{rule.Method, rule.Path, rule.Host}; !listed[key] {
					listed[key], out.HTTP = true, append(out.HTTP, rule)
				}
			}
		} else {
			out.DNS = append(out.DNS, nameSelector(r))
		}
	}
	if !tooMuch && (out.HTTP == nil || out.DNS == nil) {
		return out
	}
	m.subjectNote(s, "the requests on %d/%s are too many or too long to list, so all are allowed", p.number, p.proto)
	if out.DNS != nil {
		return &api.L7Rules{DNS: []api.FQDNSelector{{MatchPattern: string(types.AnyName)}}}
	}
	return &api.L7Rules{HTTP: []api.HTTPRule{{}}}
}

// httpRules allows one request, in each way that servers may read it.
func (m *maker) httpRules(s subject, method, target string) (rules []api.HTTPRule) {
	if prefix, ok := strings.CutSuffix(target, anyRest); ok {
		return []api.HTTPRule{{Method: regexp.QuoteMeta(method), Path: regexp.QuoteMeta(prefix) + ".*"}}
	}
	request := l7.Receive(method, target, "", nil)
	if request.Target == "" && request.Host != "" {
		return []api.HTTPRule{{Method: method, Host: regexp.QuoteMeta(request.Host)}}
	}
	paths, err := request.Readings()
	if len(paths) > 1 {
		m.subjectNote(s, "servers read some recorded paths in different ways, so each reading is listed; check that you want all of them")
	}
	if err != nil { // only a rule for any path would allow it, and one odd request must not cause that
		paths = []string{target} // a rule that never matches, because an empty list would allow all
		m.subjectNote(s, "%.80q stays denied, because %s", target, err)
	}
	for _, path := range paths {
		rules = append(rules, api.HTTPRule{Method: regexp.QuoteMeta(method), Path: regexp.QuoteMeta(path) + `(\?.*)?`})
	}
	return rules
}
