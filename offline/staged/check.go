package staged

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

// The effects of gen.Disruption.
const (
	Cut   = "cut"
	Reset = "reset"
	// Unjudged is a connection whose verdict depends on something that the record lacks, such as a pod's address.
	Unjudged = "unjudged"
)

// Check is a question about a record.
type Check struct {
	Record          *history.Record
	Cluster         *inventory.Inventory          // may be nil
	Release         *inventory.Inventory          // the Cluster with the objects of the files; nil: they have none
	StartedAt       func(inventory.Pod) time.Time // needed with a Cluster
	Unread          []string                      // warnings about what Cluster lacks
	InForce, Staged simulate.Sketch
	HasFiles        bool               // otherwise Staged is InForce
	Engine          otherengine.Engine // another plugin that enforces the NetworkPolicies; the Record has its blocked calls as denied
	Namespace       string             // of the pods whose policies count; empty: all
	SkipOpen        bool               // the caller lists the open connections itself, except those that Result.Supersedes

	// ClientsAreWorld reports whether no node takes an outside client for a node today. It may be nil.
	ClientsAreWorld func() bool
}

// Result lists what would end.
type Result struct {
	Disruptions []gen.Disruption
	Affected    []Affected // what Disruptions sums up
	Withdrawn   []string   // what the policies stop allowing, whether it was recorded or not
	Judged      int
	Warnings    []string
	ByKind      warnings.List // the same, as fields
	Coverage    history.Summary
	Connections []*traffic.Connection // all of the record
	Denied      []*traffic.Connection // that were denied and would stay so; Disruptions leaves them out
	Expected    []inventory.Call      // that were not recorded, and would be denied

	// CutsElsewhere says that the files cut a connection by the policies of another namespace than the checked one.
	CutsElsewhere bool
	// OnlyAdds says that all is enforced already, and that the files take nothing away. So no gap of the record can hide a cut.
	OnlyAdds bool

	judgedByName map[outsidePort]bool
}

// Fails reports whether a warning says that a call or the apply will fail.
func (r Result) Fails() bool {
	return r.CutsElsewhere || slices.ContainsFunc(r.ByKind, func(w warnings.Warning) bool { return w.Kind.FailsCheck() })
}

// outsidePort stands for the open connections of a namespace to one port outside the cluster.
type outsidePort struct {
	namespace, protocol string
	port                int
}

func outsidePortOf(d gen.Disruption) outsidePort { return outsidePort{d.Namespace, d.Protocol, d.Port} }

// Supersedes reports whether an agent has judged open connections by their address alone, and the result has
// judged them with their DNS names.
func (r Result) Supersedes(d gen.Disruption) bool {
	return d.NeedsLookup && r.judgedByName[outsidePortOf(d)]
}

// Affected is a connection with the effect of one end's policy.
type Affected struct {
	gen.Disruption
	Connection *traffic.Connection
	Ingress    bool // the destination has judged it
}

// end is a pod of this cluster with its verdict, which is nil if there is none.
type end struct {
	namespace string
	*explain.Judgement
}

func endsOf(c *traffic.Connection, v replay.Verdict) []end {
	var ends []end
	if mesh.PeerOf(c.Example.FromPod) == "" && !c.Redirected {
		ends = append(ends, end{c.From.Namespace(), v.Egress})
	}
	if mesh.PeerOf(c.Example.ToPod) == "" {
		ends = append(ends, end{c.To.Namespace(), v.Ingress})
	}
	return slices.DeleteFunc(ends, func(e end) bool { return e.namespace == "" })
}

// Run judges the connections that pass today.
func (q Check) Run() (Result, error) {
	all := q.Cluster.Connections(q.Record)
	r := Result{Coverage: q.Record.Summary(q.Namespace), Connections: all, judgedByName: map[outsidePort]bool{}}
	workloads := q.workloads(all)
	r.Withdrawn = q.withdrawn(workloads)
	r.OnlyAdds = q.HasFiles && len(r.Withdrawn) == 0 && !q.mayIsolateMore(q.Namespace)

	passing, restricted, err := q.stillPassing(all)
	if err != nil {
		return r, err
	}
	lifted, err := q.liftedWarnings(restricted)
	if err != nil {
		return r, err
	}
	if r.Denied, err = q.stillDenied(); err != nil {
		return r, err
	}

	hasRequests := map[history.Key]bool{}
	for _, c := range all {
		if c.Request.Protocol != "" {
			hasRequests[connectionOf(c)] = true
		}
	}

	lines := map[gen.Disruption]history.Row{}
	var list warnings.List
	cutElsewhere := map[string]*traffic.Connection{} // by namespace
	unseenLabels, err := q.judgeInBothEngines(passing, func(c *traffic.Connection, v replay.Verdict) {
		if v.Unjudged == nil {
			r.Judged++
		}

		d := gen.Disruption{At: "enforcement", Port: int(c.Port), Protocol: c.Protocol.String(), Request: c.RequestText()}
		d.From, d.To = c.Names()
		if v.Ingress != nil && v.Ingress.Verdict != types.Allow && q.hasRetiredClient(c) {
			list.Add(warnings.DeletedClient, c.From.Namespace())
			return
		}

		for _, e := range endsOf(c, v) {
			if q.Namespace != "" && e.namespace != q.Namespace {
				if effect, _ := effectOn(c, v, e); effect == Cut {
					cutElsewhere[e.namespace] = c
					r.CutsElsewhere = r.CutsElsewhere || !restricted.audited[c]
				}
				continue
			}

			if v.NeedsName && q.mayKeepAddress(c) {
				list.Add(warnings.NeedsLookup, d.From)
			}

			d.Effect, d.Rule = effectOn(c, v, e)
			if d.Effect == "" && !hasRequests[connectionOf(c)] && limitsRequests(v, e) {
				d.Effect = Unjudged
				d.Rule = e.Direction.String() + ": " + e.Decider().String() + " allows only some requests, and none was recorded"
			}

			if v.IsPartial() && c.HasUnlistedClients() && q.mayNarrow(e.namespace) {
				d.Effect, d.Rule = Cut, someUnlistedClients
			}

			d.Namespace = e.namespace
			byName := c.Open && dependsOnName(c, v)
			if byName {
				r.judgedByName[outsidePortOf(d)] = true
			}
			if d.Effect != "" && (!q.SkipOpen || !c.Open || byName) {
				sum := lines[d]
				sum.Merge(&c.Row)
				lines[d] = sum
				ingress := v.Unjudged == nil && e.Direction == types.Ingress
				r.Affected = append(r.Affected, Affected{d, c, ingress})
			}
		}
	})

	for d, sum := range lines {
		d.Seen = traffic.Seen(&sum, q.Record)
		if sum.Open {
			d.Seen += ", and open now"
		}
		r.Disruptions = append(r.Disruptions, d)
	}
	slices.SortFunc(r.Disruptions, func(a, b gen.Disruption) int {
		return cmp.Or(
			cmp.Compare(a.Namespace, b.Namespace),
			cmp.Compare(a.Effect, b.Effect),
			cmp.Compare(a.From, b.From),
			cmp.Compare(a.To, b.To),
			a.Port-b.Port,
			cmp.Compare(a.Protocol+a.Request+a.Rule, b.Protocol+b.Request+b.Rule),
		)
	})

	for namespace, c := range cutElsewhere {
		text := fmt.Sprintf("the policies of namespace %s would cut %s; check with -n %[1]s too", namespace, c)
		list = append(list, warnings.Warning{Kind: warnings.CutElsewhere, Subject: fmt.Sprintf("%s (%s)", namespace, c), Text: text})
	}
	expected, errExpected := q.deniedCalls(all)
	r.Expected = expected
	risks, errRisks := q.risksBeside(expected, all)
	r.ByKind = slices.Concat(
		list,
		risks,
		q.leftovers(),
		q.widenedPolicies(),
		q.untightened(workloads),
		q.exposed(workloads),
		q.UnnamedAddresses(passing),
		warnings.Of(warnings.UnseenLabels, unseenLabels...),
		warnings.Of(warnings.Lifted, lifted...),
		warnings.Of(warnings.Unread, q.Unread...),
	)
	r.Warnings = r.ByKind.Lines()
	return r, cmp.Or(err, errExpected, errRisks)
}

// mayKeepAddress reports whether a pod that will still run has its address from a lookup that did not pass the proxy.
func (q Check) mayKeepAddress(c *traffic.Connection) bool {
	client := c.Client()
	passedProxy := slices.ContainsFunc(c.To.Labels, func(l string) bool { return strings.HasPrefix(l, "fqdn:") })
	return !passedProxy && client.Kind != "Job" && client.Kind != "CronJob" && q.Cluster.MayRun(client)
}

// stillPassing leaves out what never passed, and what an enforced policy has cut since.
func (q Check) stillPassing(all []*traffic.Connection) (passing []*traffic.Connection, restricted restrictions, err error) {
	isEnforced := q.enforcement()
	restricted.audited = map[*traffic.Connection]bool{}

	_, err = Judge(all, q.InForce, func(c *traffic.Connection, v replay.Verdict) {
		ends := endsOf(c, v)
		cuts := func(e end) bool { return v.Unjudged == nil && e.Verdict == types.Deny && isEnforced(c, e) }
		if c.Passed() && !c.IsHairpin() && !isReplyToGonePod(c) && !slices.ContainsFunc(ends, cuts) {
			passing = append(passing, c)
			restricted.audited[c] = v.Unjudged == nil && v.Verdict != types.Allow
		}

		limits := func(e end) bool { return v.Unjudged == nil && isEnforced(c, e) && limitsRequests(v, e) }
		switch {
		case c.IsHairpin():
		case slices.ContainsFunc(ends, cuts):
			restricted.denied = append(restricted.denied, c)
		case slices.ContainsFunc(ends, limits):
			restricted.limited = append(restricted.limited, c)
		}
	})
	return passing, restricted, err
}

// stillDenied returns the denied connections that the staged policies do not allow either.
func (q Check) stillDenied() (denied []*traffic.Connection, err error) {
	recorded := traffic.JoinChosen(q.Record.Rows(), func(r *history.Row) bool {
		return r.Outcome == history.Denied && (q.Namespace == "" || r.From.Namespace() == q.Namespace || r.To.Namespace() == q.Namespace)
	})

	_, err = Judge(recorded, q.withEngine(q.Staged), func(c *traffic.Connection, v replay.Verdict) {
		lacksRule := v.Verdict != types.Allow && !IsDismissed(v)
		if v.Unjudged != nil || lacksRule || (v.NeedsName && !MayLookUp(v, c.To.Names)) {
			denied = append(denied, c)
		}
	})
	return denied, err
}

// dependsOnName reports whether a pod with toFQDNs rules calls an outside address that no other rule allows.
func dependsOnName(c *traffic.Connection, v replay.Verdict) bool {
	outside := len(c.To.Names) > 0 || c.To.Prefix.IsValid()
	allowedAnyway := v.Verdict == types.Allow && !v.NeedsName
	if !outside || v.Unjudged != nil || v.Egress == nil || allowedAnyway {
		return false
	}

	return slices.ContainsFunc(v.From.Policy.Egress.Rules, func(r policy.ResolvedRule) bool {
		return slices.ContainsFunc(r.Peers, func(p types.Peer) bool { return p.Name != "" })
	})
}

// effectOn returns no effect if one end's policy leaves the connection as it is.
func effectOn(c *traffic.Connection, v replay.Verdict, e end) (effect, rule string) {
	if v.Unjudged != nil {
		return Unjudged, v.Unjudged.Error()
	}

	rule = e.Direction.String() + ": " + e.Decider().String()
	switch {
	case e.Verdict != types.Allow:
		return Cut, rule
	case v.NeedsName && !MayLookUp(v, c.To.Names):
		return Cut, rule + "; no DNS rule lets the pod look the name up"
	case v.NeedsName && c.OpenDirect: // the policies allow it, and a short one has ended long before the switch
		return Reset, rule + "; only the open connections, which had no lookup through the proxy"
	case e.Proxy != nil && c.OpenDirect && c.Protocol == wtypes.ProtoTCP:
		return Reset, rule
	}
	return "", ""
}

// MayLookUp reports whether a DNS rule of the client, which must be a pod, allows one of the names.
func MayLookUp(v replay.Verdict, names []string) bool {
	for _, r := range v.From.Policy.Egress.Rules {
		for _, name := range names {
			if r.L7 != nil && types.Selecting(r.L7.DNS, types.NameMatch(name).Example()) != nil {
				return true
			}
		}
	}
	return false
}

func connectionOf(c *traffic.Connection) history.Key {
	key := c.Key
	key.Request = history.Request{}
	return key
}

// limitsRequests reports whether the proxy may refuse a request of an allowed connection.
func limitsRequests(v replay.Verdict, e end) bool {
	if e.Proxy == nil || e.Proxy.AllowedBy != nil {
		return false
	}

	subject := map[types.Direction]explain.Peer{types.Egress: v.From, types.Ingress: v.To}[e.Direction]
	for _, r := range subject.Policy.Direction(e.Direction).Rules {
		everything := r.L7 == nil || slices.Contains(r.L7.DNS, types.AnyName) ||
			slices.ContainsFunc(r.L7.HTTP, func(m types.HTTPMatch) bool { return m.String() == types.HTTPMatch{}.String() })
		if everything && slices.ContainsFunc(e.Proxy.Rules, func(p explain.ProxyRule) bool { return p.Ref.Compare(r.Ref) == 0 }) {
			return false
		}
	}
	return true
}
