package replay

import (
	"cmp"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/standin"
)

// judge has the policies of a folder and the ends of a recording.
type judge struct {
	sketch    simulate.Sketch
	ports     map[string]types.NamedPorts // of the folder's pods, by name and by workloadKey
	cluster   *simulate.Cluster
	inMesh    func() []*types.Policy // those of all clusters, each limited to its own pods
	hasPeers  bool                   // among the placed ends
	byRelease []releaseSelector
	standIns  map[netip.Addr]*standin.Set // by the address of the DNS cache
	frontends simulate.Frontends

	namesPorts map[*policy.DirectionPolicy]bool // of cluster; see namesPort

	onlyRecordedEnds bool // the caller knows no backend behind a recorded address, so its ingress is left out
}

func newJudge(s simulate.Sketch) *judge {
	s.Filter = s.IdentityFilter()
	j := &judge{sketch: s, ports: map[string]types.NamedPorts{}, byRelease: releaseSelectors(s.Policies)}
	j.standIns = map[netip.Addr]*standin.Set{}
	j.frontends = simulate.NewFrontends(s.Services)
	j.inMesh = sync.OnceValue(s.MeshPolicies)
	j.addPorts(s, "")
	for _, peer := range s.Peers {
		peer.Filter = peer.IdentityFilter()
		j.addPorts(peer, peer.Cluster)
	}
	return j
}

func (j *judge) addPorts(s simulate.Sketch, peer string) {
	for _, sketched := range s.Pods {
		p := s.Pod(sketched)
		j.ports[target.InCluster(p.Name, peer)] = p.NamedPorts
		j.ports[target.InCluster(workloadKey(p.Labels), peer)] = p.NamedPorts
	}
}

// workloadKey is equal for the replicas and releases of a workload.
func workloadKey(a labels.LabelArray) string {
	return slices.DeleteFunc(slices.Clone(a), func(l labels.Label) bool {
		return strings.HasPrefix(l.Key, "io.cilium.k8s") || history.IsReleaseKey(l.Key)
	}).Key()
}

// place replaces the pods and hosts by recorded ones.
func (j *judge) place(ends map[netip.Addr]*end) (err error) {
	w := simulate.World{Policies: j.sketch.Policies, Mode: j.sketch.Mode, Engine: j.sketch.Engine}
	j.hasPeers = slices.ContainsFunc(slices.Collect(maps.Values(ends)), func(e *end) bool { return mesh.PeerOf(e.Pod) != "" })
	if j.hasPeers {
		w.Policies = j.inMesh()
	}

	for a, e := range ends {
		name, addrs := a.String(), []netip.Addr{a}
		switch {
		case e.Labels.HasWorld() && !e.masqueraded && !e.Labels.HasReserved(labels.NameKubeAPIServer): // the folder's own prefixes give it its labels
		case e.Namespace() == "":
			w.Hosts = append(w.Hosts, simulate.Host{Name: name, Addrs: addrs, Labels: e.Labels})
		default:
			p := simulate.Pod{Name: name, Addrs: addrs, Labels: j.labelsOf(e), NamedPorts: j.ports[e.Pod]}
			if p.NamedPorts == nil && len(j.ports) > 0 {
				p.NamedPorts = j.ports[target.InCluster(workloadKey(e.Labels), mesh.PeerOf(e.Pod))]
			}
			w.Pods = append(w.Pods, p)
		}
	}
	j.namesPorts = map[*policy.DirectionPolicy]bool{}
	j.cluster, err = simulate.New(w, nil)
	return err
}

// labelsOf gives a pod of the recorded cluster the name of the folder's. Beside peers, each pod needs that label.
func (j *judge) labelsOf(e *end) labels.LabelArray {
	cluster, has := e.Labels.Get(labels.SourceK8s, labels.KeyCluster)
	if mesh.PeerOf(e.Pod) != "" || cluster == j.sketch.Cluster || (!has && !j.hasPeers) {
		return e.Labels
	}
	return e.Labels.With(labels.New(labels.SourceK8s, labels.KeyCluster, j.sketch.Cluster))
}

// judges reports whether the verdict of an end is known. That of a peer's pod needs the peer's
// policies, and a pod at the other end, because the record does not say how the peer sees any other.
func (j *judge) judges(e, other *end) bool {
	peer := mesh.PeerOf(e.Pod)
	given := slices.ContainsFunc(j.sketch.Peers, func(s simulate.Sketch) bool { return s.Cluster == peer })
	return peer == "" || (given && other.Namespace() != "")
}

// The reasons for which a folder cannot judge a connection.
var (
	errPorts   = errors.New("a rule names a port, but the destination's workload is not in both folders")
	errName    = errors.New("the destination's DNS name was not recorded")
	errRequest = errors.New("the request has no valid path or name")
	errHeaders = errors.New("the verdict depends on headers, which are not recorded")
)

// judge judges a connection between placed ends. The error says why that is not possible.
func (j *judge) judge(c connection) (explain.Explanation, error) {
	e, err := j.judgeAsRecorded(c)
	if err != nil {
		return e, err
	}

	backends, err := j.atBackends(c, e.Egress)
	if len(backends) == 0 {
		return e, err
	}
	return slices.MinFunc(backends, func(a, b explain.Explanation) int { return harm(verdictOf(a)) - harm(verdictOf(b)) }), nil
}

// harm sorts the worst verdict first.
func harm(verdict string) int { return slices.Index([]string{"deny", "proxy", "allow"}, verdict) }

func (j *judge) judgeAsRecorded(c connection) (e explain.Explanation, err error) {
	names, err := c.to.allNames()
	if err != nil {
		return e, err
	}
	from, to := j.cluster.End(c.from.addr), j.cluster.WithNames(j.cluster.End(c.to.addr), names...)
	if to.Pod && to.NamedPorts == nil && c.proto.HasPorts() && (j.namesPort(from, types.Egress) || j.namesPort(to, types.Ingress)) {
		return e, errPorts
	}
	q := j.cluster.Question(from, to)
	if !j.judges(c.from, c.to) {
		q.From.Policy = nil
	}
	if !j.judges(c.to, c.from) {
		q.To.Policy = nil
	}
	if c.from.forwarded && q.To.Policy != nil {
		q.From.Identity, _ = identity.LookupReservedByLabels(c.from.Labels)
		q.From.PrefixIdentity, q.To.Policy = identity.ForwardedOf(c.from.addr), q.To.Policy.WithForwardedClients()
	}
	q.Proto, q.Port, q.Policies = c.proto, c.port, nil
	if c.toCache {
		q = j.withDNSCache(q, c)
	}
	if q.Request, err = c.request.with(nil); err != nil {
		return e, errRequest
	}
	if e = explain.Explain(j.cluster.Index, q); e.Verdict == types.Deny && c.request.method != "" && j.headersMatter(q, c.request, j.rules(from, to)) {
		return e, errHeaders
	}
	refuses := func(side *explain.Judgement) bool {
		return side != nil && side.Proxy != nil && side.Proxy.Refusal != ""
	}
	if c.request.widened && (refuses(e.Egress) || refuses(e.Ingress)) { // the real paths may be among those that a rule names
		return e, errWidened
	}
	return e, nil
}

// allNames returns the names by which toFQDNs rules know the end. The recorded ones are only
// those that the client asked for; a rule may have matched a CNAME or another pod's lookup.
// The labels hold such a name, unless the rule has a pattern.
func (e *end) allNames() ([]string, error) {
	names := slices.Clone(e.Names)
	var patterns []types.NameMatch
	for _, l := range e.Labels {
		switch m := types.NameMatch(l.Key); {
		case l.Source != labels.SourceFQDN:
		case m.IsPattern():
			patterns = append(patterns, m)
		default:
			names = append(names, l.Key)
		}
	}
	if len(types.Selecting(patterns, names...)) < len(patterns) {
		return nil, errName
	}
	return names, nil
}

// rules returns the rules of both directions.
func (j *judge) rules(from, to simulate.End) (all []policy.ResolvedRule) {
	if from.Pod {
		all = append(all, j.cluster.Policy(from).Egress.Rules...)
	}
	if to.Pod {
		all = append(all, j.cluster.Policy(to).Ingress.Rules...)
	}
	return all
}

// namesPort reports whether a rule of an end has a named port.
func (j *judge) namesPort(e simulate.End, dir types.Direction) bool {
	if !e.Pod {
		return false
	}

	d := j.cluster.Policy(e).Direction(dir)
	names, isKnown := j.namesPorts[d]
	if !isKnown {
		names = slices.ContainsFunc(d.Rules, func(r policy.ResolvedRule) bool {
			return slices.ContainsFunc(r.Ports, func(p types.Port) bool { return p.Name != "" })
		})
		j.namesPorts[d] = names
	}
	return names
}

// headersMatter reports whether a denied request would pass with the headers that some rule asks for.
func (j *judge) headersMatter(q explain.Question, r request, rules []policy.ResolvedRule) bool {
	passes := func(m types.HTTPMatch) bool {
		var err error
		q.Request, err = r.with(m.Headers)
		return err == nil && len(m.Headers) > 0 && explain.Explain(j.cluster.Index, q).Verdict == types.Allow
	}
	return slices.ContainsFunc(rules, func(r policy.ResolvedRule) bool { return r.L7 != nil && slices.ContainsFunc(r.L7.HTTP, passes) })
}

// with returns the request with headers that match; nil for a plain connection.
func (q request) with(headers []types.HeaderMatch) (*explain.Request, error) {
	if q.serverName != "" {
		return explain.WithServerName(nil, q.serverName, q.ech)
	}
	var lines []string
	for _, h := range headers {
		lines = append(lines, h.Name+": "+cmp.Or(h.Value, "any"))
	}
	if q.method == "CONNECT" {
		q.path = cmp.Or(q.path, q.host)
	}
	return explain.ParseRequest(strings.TrimSpace(q.method+" "+q.path), q.host, lines, q.query)
}

func verdictOf(e explain.Explanation) string {
	if e.Verdict == types.Allow && (isOpen(e.Egress) || isOpen(e.Ingress)) {
		return "proxy"
	}
	return e.Verdict.String()
}

// isOpen reports whether the verdict depends on a request that the question does not have.
func isOpen(j *explain.Judgement) bool {
	return j != nil && j.Proxy != nil && j.Proxy.AllowedBy == nil && j.Proxy.Refusal == ""
}

func answerOf(e explain.Explanation) Answer {
	a := Answer{Verdict: verdictOf(e)}
	a.EgressVerdict, a.Egress = directionOf(e.Egress)
	a.IngressVerdict, a.Ingress = directionOf(e.Ingress)
	return a
}

func directionOf(j *explain.Judgement) (verdict, text string) {
	if j == nil {
		return "", ""
	}

	verdict = j.Verdict.String()
	reason := j.Decider().String()
	switch {
	case isOpen(j):
		verdict = "proxy"
	case j.Proxy != nil && j.Proxy.Refusal != "":
		verdict = "deny"
		reason = j.Proxy.Refusal + ": " + reason
	}
	return verdict, verdict + ": " + reason
}
