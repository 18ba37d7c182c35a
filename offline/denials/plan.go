package denials

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

// DefaultAge is how far before the end of a record denials are taken.
const DefaultAge = history.DenialLifetime

// Request asks for the rules that a workload lacks.
type Request struct {
	Record  *history.Record
	Cluster *inventory.Inventory // may be nil
	Options suggest.Options      // for the selectors; Namespace is that of names without one

	// Policies judge the denials again. Unless they are Complete, a recorded denial holds until one of their rules allows it.
	Policies simulate.Sketch
	Complete bool
	Engine   otherengine.Engine

	For   string    // the workload whose calls are taken
	From  []string  // its callers whose calls are taken too: workloads, addresses, world or an entity of nodes
	To    []string  // for Plan: only the calls to these servers, or with these keys; empty: all
	Since time.Time // zero: DefaultAge before the end of the record

	Dismiss bool // the calls get deny rules

	Skip []string // calls that get no rule, as Allowed.String returns them

	ShortNames bool // messages name a workload without its kind, as Allowed does
}

// Plan is what a Request would allow.
type Plan struct {
	Workload  string
	Since     time.Time
	Allowed   []Allowed
	Dismissed []Allowed // instead of Allowed, for Request.Dismiss
	Additions []Addition
	Leftovers []proposal.Leftover // must be deleted once the additions are applied
	// AlreadyAllowed counts the denied connections that the policies allow by now.
	AlreadyAllowed int
	StillDenied    int      // the chosen connections that will not pass; Warnings says why
	Warnings       []string // what stays denied, and what is allowed besides
	Notes          []string
	Silent         []string // after Learn: the named callers that have no call

	shared map[string]subjectOfCause // by warning or note
}

// Allowed is a connection that the additions allow.
type Allowed struct {
	From    string    `json:"from"`
	To      string    `json:"to"`
	Port    string    `json:"port"`
	Request string    `json:"request,omitempty"`
	At      []string  `json:"at"`              // the directions that get a rule
	Last    time.Time `json:"last,omitzero"`   // when it was denied
	Place   string    `json:"place,omitempty"` // where it is configured
	IsMoved bool      `json:"moved,omitempty"` // it was not denied, but its rule is in a leftover
}

func (c Allowed) String() string {
	return strings.TrimSpace(fmt.Sprintf("%s -> %s %s %s", c.From, c.To, c.Port, c.Request))
}

// planner has the state of one Request.
type planner struct {
	Request
	plan         Plan
	known        directory
	workload     workload
	callers      callers
	destinations []destination
	all          []*traffic.Connection // of the record
	pods         []knownPod
	adder        *suggest.Adder

	configured map[history.Key]inventory.Call // nil unless these are the calls to allow
	moved      map[history.Key]bool           // the calls whose rules a leftover had
	offered    map[workload]*history.End      // see offerLastingRights
	isLearning bool
	clusterDNS []inventory.NameServer // only while learning
	closed     traffic.Closed         // see wasDeniedLast
}

// Plan finds the additions. It changes nothing.
func (q Request) Plan() (Plan, error) {
	q = q.withManualRuns()
	known := q.recordedWorkloads()
	p, err := q.newPlanner(known)
	if err != nil {
		return Plan{}, err
	}

	for _, text := range q.To {
		d, err := p.findDestination(known, text)
		if err != nil {
			return Plan{}, fmt.Errorf("--to: %w", err)
		}
		p.destinations = append(p.destinations, d)
	}

	chosen, others, err := p.sortDenials()
	if err != nil {
		return Plan{}, err
	}
	return p.completeWithoutLeftovers(chosen, others)
}

func (q Request) recordedWorkloads() directory {
	return newDirectory(q.Record, cmp.Or(q.Options.Namespace, "default"))
}

// newPlanner takes connections that the record lacks, and whose ends need selectors too.
func (q Request) newPlanner(known directory, expected ...*traffic.Connection) (_ *planner, err error) {
	rows := q.Record.Rows()
	for _, c := range expected {
		rows = append(rows, &c.Row)
	}

	p := &planner{Request: q, known: known, all: append(q.Cluster.Connections(q.Record), expected...), moved: map[history.Key]bool{}}
	p.offered = map[workload]*history.End{}
	if p.workload, err = known.find(q.For); err != nil {
		return nil, fmt.Errorf("--for: %w", err)
	}
	if p.callers, err = known.findCallers(q.From); err != nil {
		return nil, fmt.Errorf("--from: %w", err)
	}

	selectorOptions := suggest.Options{IgnoreLabels: q.Options.IgnoreLabels, KeepLabels: q.Options.KeepLabels}
	selectorOptions.Layout.Existing = q.Options.Layout.Existing
	selectorOptions.Layout.Groups = pernamespace.GroupsOf(q.Policies.Policies)
	if p.adder, err = suggest.NewAdder(p.all, q.Cluster, selectorOptions); err != nil {
		return nil, err
	}
	p.adder.MayOpenToWorld = slices.Contains(p.callers.entities, labels.NameWorld)

	p.Policies.Cluster = cmp.Or(p.Policies.Cluster, "default")
	p.pods = knownPods(rows, p.Policies)
	if !p.Complete { // files alone do not tell the present labels
		p.Policies.Namespaces, p.Policies.Workloads = nil, nil
	}
	p.plan = Plan{Workload: p.name(p.workload), Since: cmp.Or(q.Since, endOf(q.Record).Add(-DefaultAge))}

	return p, nil
}

// complete allows the chosen denials, and reports on the others.
func (p *planner) complete(chosen, others []denial) (Plan, error) {
	if err := p.allow(chosen); err != nil {
		return Plan{}, err
	}
	if err := p.reportOthers(others); err != nil {
		return Plan{}, err
	}
	p.offerLastingRights()
	p.notePeers()

	p.plan.Additions = withoutPlainLookups(p.plan.Additions)
	p.plan.Warnings = sortedOnce(p.plan.Warnings)
	p.plan.Notes = sortedOnce(p.plan.Notes)
	return p.plan, nil
}

func sortedOnce(lines []string) []string { return slices.Compact(slices.Sorted(slices.Values(lines))) }

func (p *planner) warn(format string, args ...any) {
	p.plan.Warnings = append(p.plan.Warnings, fmt.Sprintf(format, args...))
}

func (p *planner) note(format string, args ...any) {
	p.plan.Notes = append(p.plan.Notes, fmt.Sprintf(format, args...))
}

// endOf also works for a record of events, which has no Until.
func endOf(record *history.Record) time.Time {
	end := record.Until
	for _, r := range record.Rows() {
		if record.Until.IsZero() && r.Last.After(end) {
			end = r.Last
		}
	}
	return end
}

// denial is a connection with its verdict by the policies.
type denial struct {
	*traffic.Connection
	verdict replay.Verdict
	plain   replay.Verdict // by the kinds of the second engine alone; zero: there are none
}

// sortDenials returns the recent denials that the user has asked for, and the other ones that still hold.
// What passed only in audit counts as denied.
func (p *planner) sortDenials() (chosen, others []denial, err error) {
	isRecent := func(r *history.Row) bool { return r.Outcome != history.Allowed && !r.Last.Before(p.plan.Since) }
	isChosen := func(r *history.Row) bool {
		return r.Client() == p.workload || (r.Server() == p.workload && p.isNamedCaller(r))
	}

	own := traffic.JoinChosen(p.Record.Rows(), func(r *history.Row) bool { return isRecent(r) && isChosen(r) })
	selected, unselected := p.toDestinations(byName(own))
	selected = withBothDNSProtocols(selected)
	if chosen, err = p.judge(selected, p.Policies); err != nil {
		return nil, nil, err
	}

	// The other protocol of a selected name server is among the chosen calls.
	unselected = slices.DeleteFunc(unselected, func(c *traffic.Connection) bool {
		return isDNS(c) && slices.ContainsFunc(selected, func(s *traffic.Connection) bool { return s.String() == c.String() })
	})

	foreign := traffic.JoinChosen(p.Record.Rows(), func(r *history.Row) bool { return isRecent(r) && !isChosen(r) })
	others, err = p.judge(append(foreign, unselected...), p.Policies)
	return chosen, slices.DeleteFunc(others, p.passes), err
}

// judge returns the connections with their verdicts, sorted for people.
func (p *planner) judge(connections []*traffic.Connection, policies simulate.Sketch) ([]denial, error) {
	ofEngine := policies
	ofEngine.Engine = p.Engine

	plain := map[*traffic.Connection]replay.Verdict{}
	if err := staged.EngineJudge(connections, ofEngine, func(c *traffic.Connection, v replay.Verdict) { plain[c] = v }); err != nil {
		return nil, err
	}

	var all []denial
	names := map[*traffic.Connection]string{}
	_, err := staged.Judge(connections, policies, func(c *traffic.Connection, v replay.Verdict) {
		all = append(all, denial{c, v, plain[c]})
		names[c] = c.String()
	})

	slices.SortStableFunc(all, func(a, b denial) int { return cmp.Compare(names[a.Connection], names[b.Connection]) })
	return all, err
}

// policiesWith returns the policies as if some additions were applied. Those come last.
func (p *planner) policiesWith(additions []Addition) (simulate.Sketch, error) {
	after := p.Policies
	after.Policies = slices.Clone(after.Policies)
	for i, a := range additions {
		object, err := newObject(fmt.Sprint("weir-addition-", i), a.Target.IsNetworkPolicy, a)
		if err != nil {
			return after, err
		}
		translated, err := k8s.Translate(object, k8s.Options{ClusterName: after.Cluster})
		if err != nil {
			return after, err
		}
		after.Policies = append(after.Policies, translated.Policies...)
	}
	return after, nil
}

// judgeWith judges denials again, as if some additions were applied.
func (p *planner) judgeWith(additions []Addition, denials []denial) ([]denial, error) {
	after, err := p.policiesWith(additions)
	if err != nil {
		return nil, err
	}

	var connections []*traffic.Connection
	for _, d := range denials {
		connections = append(connections, d.Connection)
	}
	return p.judge(connections, after)
}

// allow adds the rules of each denial that they mend.
func (p *planner) allow(chosen []denial) error {
	var tried []denial
	var all []Addition
	additionsOf := map[*traffic.Connection][]Addition{}
	passing := map[string]bool{} // by name, which both address families share
	for _, d := range p.withoutSearchedNames(chosen) {
		additions, err := p.additionsFor(d)
		switch {
		case err != nil:
			p.plan.StillDenied++
			p.warn("%s stays denied: %v", d, err)
		case len(additions) == 0:
			p.warnIfBlocked(d)
			if p.passes(d) {
				passing[d.String()] = true
			}
			if d.verdict.NeedsName && d.Review == history.ReviewOpen {
				p.noteShared(keptAddress, d.String(),
					"%s has a rule, which needs a new lookup of the name; restart a client that keeps addresses, as nginx does", d)
			}
		default:
			tried = append(tried, d)
			all = append(all, additions...)
			additionsOf[d.Connection] = additions
		}
	}

	p.plan.AlreadyAllowed += len(passing)

	results, err := p.judgeWith(all, tried)
	for _, d := range results {
		if problem := p.whyStillDenied(d); problem != nil {
			p.plan.StillDenied++
			p.warn("%s stays denied, also with a rule for it: %v", d, problem)
			continue
		}

		p.warnIfBlocked(d)
		if err := p.accept(d, additionsOf[d.Connection]); err != nil {
			return err
		}
	}
	return err
}

func (p *planner) whyStillDenied(d denial) error {
	if d.verdict.Unjudged != nil {
		return d.verdict.Unjudged
	}
	if ends := p.denyingEnds(d); len(ends) > 0 {
		return errors.New(ends[0].Direction.String() + ": " + ends[0].Decider().String())
	}
	return nil
}

// passes reports whether Weir allows a call, and no engine is known to block it.
func (p *planner) passes(d denial) bool { return p.whyStillDenied(d) == nil && !p.isBlocked(d) }

func (p *planner) isBlocked(d denial) bool { return p.Engine.Name != "" && len(p.blockedEnds(d)) > 0 }

// warnIfBlocked names the NetworkPolicies by which another engine stops a call that Weir allows.
func (p *planner) warnIfBlocked(d denial) {
	for _, j := range p.blockedEnds(d) {
		if rule := j.Decider(); rule.Kind == types.KindPolicy {
			p.warn("%s still blocks %s by the deny rule %s, and ignores Cilium's kinds; narrow that rule, or allow the call in a NetworkPolicy",
				cmp.Or(p.Engine.Name, "your CNI plugin"), d, rule)
			continue
		}

		peer := d.Example.ToAddr
		if j.Direction == types.Ingress {
			peer = d.Example.FromAddr
		}
		p.warn("%s; the last address was %s", p.Engine.InTheWay(d.String(), j.Direction, j.Isolating), peer)
	}
	if p.isBlocked(d) {
		p.plan.StillDenied++
	}
}

// accept enters a call and its rules into the plan.
func (p *planner) accept(d denial, additions []Addition) error {
	line := Allowed{Port: d.Ports(), Request: d.RequestText(), Last: d.Last, Place: p.configured[d.Key].Place}
	line.From, line.To = d.Names()
	line.IsMoved = p.moved[d.Key]
	if p.isLearning && !slices.ContainsFunc(additions, Addition.hasRequests) {
		line.Request = "" // only the opening has sent it through the proxy
	}
	if slices.Contains(p.Skip, line.String()) {
		return nil
	}

	for _, a := range additions {
		line.At = append(line.At, a.Direction.String())
	}
	p.plan.list(line)
	p.plan.Additions = append(p.plan.Additions, additions...)
	if slices.ContainsFunc(additions, Addition.isForWorkload) {
		p.plan.Warnings = append(p.plan.Warnings, p.adder.Warnings(d.Connection)...)
	} else {
		p.plan.Warnings = append(p.plan.Warnings, p.adder.PortWarnings(d.Connection)...)
	}
	p.warnOfBorder(d)
	p.noteIfOpen(d)

	if d.To.Prefix.IsValid() && d.Port != dnsPort && p.configured == nil {
		p.noteShared(unnamedAddress, line.To,
			"no DNS lookup was seen for %s, so its rule has the address; if it has a name, restart the client and suggest again", line.To)
	}
	if len(d.To.Names) > 0 && !p.isLearning {
		p.note("toFQDNs opens an address only after a new lookup, so restart a client that keeps addresses, as nginx does")
	}
	if peer := mesh.PeerOf(d.Example.ToPod); peer != "" {
		p.noteShared(unknownPeerPolicies, line.To,
			"the policies of %s are not known here, so %s may deny the connection next; suggest there too", peer, line.To)
	} else if !p.Complete && d.To.Namespace() != "" && !slices.Contains(line.At, types.Ingress.String()) && len(p.Policies.Policies) == 0 {
		p.noteShared(unknownPolicies, line.To,
			"without the policies, only recorded denials are known, so %s may deny the connection next; give --live or --into", line.To)
	}
	p.noteWholeNamespace(d, additions)
	if slices.ContainsFunc(additions, Addition.isForAllNodes) {
		p.note("the rule for %s allows that port on every node, because a pod may move", d)
	}
	return p.noteReach(d, slices.DeleteFunc(slices.Clone(additions), func(a Addition) bool { return !a.isForWorkload() }))
}

// list adds a call to Allowed. It has one line for both address families, and for all releases of its workloads.
func (p *Plan) list(call Allowed) {
	i := slices.IndexFunc(p.Allowed, func(listed Allowed) bool { return listed.String() == call.String() })
	if i < 0 {
		i = len(p.Allowed)
		p.Allowed = append(p.Allowed, call)
	}

	listed := &p.Allowed[i]
	listed.At = sortedOnce(slices.Concat(listed.At, call.At))
	if call.Last.After(listed.Last) {
		listed.Last = call.Last
	}
}

// reportOthers names the callers that were not asked for, and the denials that the additions allow besides.
func (p *planner) reportOthers(others []denial) error {
	results, err := p.judgeWith(p.plan.Additions, others)

	unnamed := map[string]bool{}
	var unselected []denial
	for _, d := range p.withoutSearchedNames(results) {
		switch {
		case p.passes(d):
			p.warn("the rules also allow %s, which was denied", d)
		case d.Client() == p.workload || (d.Server() == p.workload && p.isNamedCaller(&d.Row)):
			unselected = append(unselected, d)
		case d.Server() == p.workload:
			unnamed[p.callerName(d)] = true
		case p.isLearning && d.Client().Namespace == p.workload.Namespace:
			p.warn("%s does not learn, and its calls are denied meanwhile; to allow them, run weir policy suggest --live --denied --for %[1]s --into DIR", d.Client())
		}
	}

	p.noteUnselected(unselected)
	if len(unnamed) > 0 {
		p.warn("calls to %s stay denied, unless you name their client with --from: %s", p.name(p.workload), target.Some(slices.Sorted(maps.Keys(unnamed))))
	}
	return err
}

// notePeers names the other clusters that the workload has called of late. What they deny is only in their own records.
func (p *planner) notePeers() {
	for _, c := range p.all {
		peer := mesh.PeerOf(c.Example.ToPod)
		if peer != "" && c.Passed() && !c.Last.Before(p.plan.Since) && c.Client() == p.workload {
			p.note("%s calls the cluster %s, whose denials are not in this record; suggest there too", p.name(p.workload), peer)
		}
	}
}
