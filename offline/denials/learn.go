package denials

import (
	"cmp"
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
)

// learner is a planner for all pods that the selector of its workload matches, because the opening is for all of them.
type learner struct {
	*planner
	own         Addition // has the selector, but no direction
	podSelector string   // for people; without the label of a group, because only one namespace learns
	matches     map[*history.End]bool
}

func (q Request) newLearner() (*learner, error) {
	q = q.withManualRuns()
	known := q.recordedWorkloads()
	known.addMembers(q.Cluster)
	if _, err := known.find(q.For); err != nil { // the planner's error would name a flag
		return nil, err
	}

	p, err := q.newPlanner(known)
	if err != nil {
		return nil, err
	}
	p.isLearning = true
	p.clusterDNS = p.findClusterDNS()

	chosen, err := p.selectable(p.workload)
	if err != nil {
		return nil, err
	}
	own := Addition{
		Namespace:  p.workload.Namespace,
		Name:       objectName(cmp.Or(chosen.Name, p.workload.Name)),
		Comment:    "nothing was seen while learning",
		Isolates:   true,
		cilium:     rule{},
		selector:   chosen.Selector.LabelSelector(),
		neighbours: p.pods,
	}

	podSelector := metav1.FormatLabelSelector(&own.selector)
	for _, group := range pernamespace.GroupsOf(p.Policies.Policies) {
		if group.Has(p.Policies.Namespaces[own.Namespace]) {
			own.group, own.selector = group, group.Confine(own.selector)
		}
	}

	// Only a translation gives the selector the form by which the other additions are grouped.
	isolated, err := p.policiesWith([]Addition{own})
	if err != nil {
		return nil, err
	}
	own.subject = isolated.Policies[len(isolated.Policies)-1].Subject
	if i := slices.IndexFunc(p.pods, func(pod knownPod) bool { return own.subject.Matches(pod.labels) }); i >= 0 {
		own.pod = p.pods[i]
	}
	return &learner{planner: p, own: own, podSelector: podSelector, matches: map[*history.End]bool{}}, nil
}

// selectable returns the selector of a present or recorded workload.
func (p *planner) selectable(w workload) (*inventory.Workload, error) {
	chosen := p.adder.WorkloadNamed(w)
	for i := 0; chosen == nil && i < len(p.all); i++ {
		if p.all[i].Client() == w {
			chosen = p.adder.WorkloadOf(p.all[i].From)
		}
	}

	switch {
	case mesh.PeerOf(w.Name) != "":
		return nil, fmt.Errorf("%s runs in another cluster; allow its calls with weir policy suggest --denied", w)
	case chosen == nil || chosen.Selector.IsOpen():
		return nil, fmt.Errorf("no lasting label selects just the pods of %s; give its pod template one", w)
	case chosen.Doubt != "":
		p.warn("%s: %s", w, chosen.Doubt)
	}
	return chosen, nil
}

func (l *learner) isLearner(e *history.End, pod string) bool {
	matches, known := l.matches[e]
	if !known {
		parsed, err := labels.ParseArray(e.Labels...)
		matches = err == nil && l.own.subject.Matches(parsed)
		l.matches[e] = matches
	}
	return matches && mesh.PeerOf(pod) == ""
}

func (l *learner) isToLearner(r *history.Row) bool { return l.isLearner(r.To, r.Example.ToPod) }

// isWanted reports whether the opening is meant for a call.
func (l *learner) isWanted(r *history.Row) bool {
	return l.isLearner(r.From, r.Example.FromPod) || (l.isToLearner(r) && l.isNamedCaller(r))
}

// isolation returns the additions that close the learner's open directions. A policy of its own that leaves egress open
// is a decision, and stays. Ingress has been closed since learning began.
func (l *learner) isolation() (additions []Addition) {
	if l.isInCoarseNamespace() {
		return nil
	}

	hasOwnPolicy := slices.ContainsFunc(l.Policies.Policies, func(p *types.Policy) bool { return p.IsolatesIngress && l.own.BelongsIn(p) })

	for _, direction := range directions {
		if !hasOwnPolicy && !l.isolatesAll(l.own.subject, direction) {
			a := l.own
			a.Direction = direction
			additions = append(additions, a)
		}
	}
	return additions
}

// isInCoarseNamespace reports whether the user protects the learner's namespace as a whole.
func (l *learner) isInCoarseNamespace() bool {
	place := l.own.Namespace
	if l.own.IsClusterwide() {
		place = l.own.group.Name()
	}
	return pernamespace.LevelsOf(l.Policies.Policies)[place] == pernamespace.Coarse
}

// Learn is Plan for all calls since a time, whatever their outcome was. The policies must be complete, and lack the
// opening. A workload that is not isolated gets a policy of its own, as soon as it has a call, unless its
// namespace is coarse.
func (q Request) Learn() (Plan, error) {
	l, err := q.newLearner()
	if err != nil {
		return Plan{}, err
	}

	wanted, others, err := l.sortCalls()
	if err != nil {
		return Plan{}, err
	}
	l.listSilentCallers(wanted)

	// A leftover stays for now, because learning ends as soon as the cluster has all additions.
	for _, leftover := range l.leftoversAgainst(wanted) {
		l.warn("%s", leftover.Warning())
	}

	// The learner's own ends need rules for the time after its isolation.
	isolation := l.isolation()
	if l.Policies, err = l.policiesWith(isolation); err != nil {
		return Plan{}, err
	}
	if wanted, err = l.judgeWith(nil, wanted); err != nil {
		return Plan{}, err
	}

	plan, err := l.complete(wanted, others)
	if len(wanted) > 0 {
		plan.Additions = append(plan.Additions, isolation...)
	}
	return plan, err
}

// sortCalls returns the wanted calls, and the other recent ones that were denied: to the learner, or from its namespace.
func (l *learner) sortCalls() (wanted, others []denial, err error) {
	var recent, earlier []*traffic.Connection
	for _, c := range l.all {
		switch isRecent := !c.Last.Before(l.Since); {
		case c.From.IsUnknownPod() || c.To.IsUnknownPod():
		case l.isWanted(&c.Row) && isRecent:
			recent = append(recent, c)
		case l.isWanted(&c.Row) && c.Passed():
			earlier = append(earlier, c)
		case l.isToLearner(&c.Row) && isRecent && !c.From.Is(labels.NameHost):
			others = append(others, denial{Connection: c})
		case c.From.Namespace() == l.workload.Namespace && isRecent && l.wasDeniedLast(denial{Connection: c}):
			others = append(others, denial{Connection: c})
		}
	}

	if others, err = l.deniedAtIngress(others); err != nil || len(recent) == 0 {
		return nil, others, err
	}
	if wanted, err = l.judge(withBothDNSProtocols(byName(recent)), l.Policies); err != nil {
		return nil, nil, err
	}
	for _, d := range wanted {
		l.warnOfLiftedRules(d)
	}

	// Some minutes do not show a nightly call. What worked before must not be cut by the workload's first policy.
	working, err := l.stillAllowed(byName(earlier))
	return append(wanted, working...), others, err
}

// stillAllowed keeps the calls that the policies allow today.
func (l *learner) stillAllowed(calls []*traffic.Connection) ([]denial, error) {
	judged, err := l.judge(calls, l.Policies)
	return slices.DeleteFunc(judged, func(d denial) bool { return !l.passes(d) }), err
}

// deniedAtIngress keeps the calls that do not pass once the learner's ingress is isolated.
func (l *learner) deniedAtIngress(calls []denial) ([]denial, error) {
	ingress := l.own
	ingress.Direction = types.Ingress

	judged, err := l.judgeWith([]Addition{ingress}, calls)
	return slices.DeleteFunc(judged, l.passes), err
}

// warnOfLiftedRules names the restrictions that give way to the rules for a call.
func (l *learner) warnOfLiftedRules(d denial) {
	if d.verdict.Unjudged != nil || !d.Passed() {
		return
	}

	for _, j := range l.denyingEnds(d) {
		switch {
		case d.To.Is(labels.NameHost) && !d.ViaService && !d.AsksDNSCache():
			l.warn("the rule for %s covers that port at all addresses of the node, also at its link-local ones", d)
		case isBaseline(j):
			l.warn("allowing %s overrides the baseline %s", d, j.Decider())
		case j.Proxy != nil:
			l.warn("allowing %s goes beyond the requests of %s", d, j.Decider())
		case j.Direction == types.Ingress:
			l.warnOfRequestRules(d)
		}
	}
}

// warnOfRequestRules names the rules by which the server limits the requests of its other clients.
func (l *learner) warnOfRequestRules(d denial) {
	for _, r := range d.verdict.To.Policy.Ingress.Rules {
		mayHavePort := slices.ContainsFunc(r.Ports, func(p types.Port) bool {
			return p.Port == 0 || (p.Port <= d.Port && d.Port <= max(p.Port, p.End))
		})
		if r.L7 != nil && mayHavePort {
			l.warn("%s gets all requests, while %s allows other clients only some", d, r.Ref)
		}
	}
}

func (l *learner) listSilentCallers(wanted []denial) {
	for caller := range l.callers.workloads {
		if !slices.ContainsFunc(wanted, func(d denial) bool { return d.Client() == caller }) {
			l.plan.Silent = append(l.plan.Silent, caller.String())
		}
	}
	slices.Sort(l.plan.Silent)
}
