package recording

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/denials"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/offline/warnings"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// SuggestAndJudge is Suggest, and also says which workloads are settled.
func (in Recording) SuggestAndJudge(o suggest.Options) (suggest.Result, suggest.SettledReport, error) {
	awaitSettled := in.judgeSettled(o)
	r, err := in.Suggest(o)
	report, errSettled := awaitSettled()
	return r, report, cmp.Or(err, errSettled)
}

// judgeSettled begins the test, which takes almost as long as the suggestion, and returns a function that waits for it.
func (in *Recording) judgeSettled(o suggest.Options) (await func() (suggest.SettledReport, error)) {
	record, cluster := in.Record, in.Cluster
	connections := in.connections(o.Namespace)
	await = sync.OnceValues(func() (suggest.SettledReport, error) { return suggest.JudgeSettled(record, connections, cluster, o) })
	go func() { _, _ = await() }()
	return await
}

// Suggest returns the policies, with a warning for each connection that they do not allow.
func (in Recording) Suggest(o suggest.Options) (r suggest.Result, err error) {
	connections := in.connections(o.Namespace)
	o.Layout.Engine = in.engine
	o.Layout.KnowsCluster = in.Cluster != nil && len(in.Warnings) == 0
	o.Layout.Closed = traffic.FindClosed(in.Record.Rows())

	if in.Events == nil {
		r, err = suggest.FromHistory(connections, in.Cluster, o)
		r.Notes = append(in.Record.Summary(o.Namespace).Lines(), r.Notes...)
	} else {
		events := slices.DeleteFunc(in.Events.Series(), func(s *traffic.Series) bool {
			return isIrrelevant(&s.Event, o.Namespace) || in.isBlocked(&s.Event)
		})
		r, err = suggest.FromEvents(events, in.Cluster, o)
	}
	if err != nil {
		return r, err
	}

	if unknown := r.Proposal.UnknownGroups; unknown != nil {
		return r, fmt.Errorf("--group-namespaces: no known namespace has the label %s; see kubectl get namespaces --show-labels", unknown[0])
	}

	// A later run adds no rule for what was denied at its last attempt, so that is no fault of the result.
	var wanted, leftOut []*traffic.Connection
	for _, c := range connections {
		isClosed := (r.Proposal.HasGrown || r.Proposal.Coarse != nil) && o.Layout.Closed.Has(c)
		if c.Passed() && !isClosed {
			wanted = append(wanted, c)
		} else {
			leftOut = append(leftOut, c)
		}
	}

	denied, err := in.deniedWarnings(leftOut, r)
	if err != nil {
		return r, err
	}

	unallowed, err := staged.Unallowed(wanted, withoutRepairsOfUsers(r), in.Cluster)
	if err != nil {
		return r, err
	}

	check := staged.Check{Record: in.Record, Cluster: in.Cluster, StartedAt: startedAt, Namespace: o.Namespace, Staged: in.afterApplying(r, o)}
	check.ClientsAreWorld = in.outsideClientsAreWorld
	risks, err := check.Risks(connections)
	if in.Events == nil { // events have their names in separate DNS answers
		risks = append(risks, check.UnnamedAddresses(wanted)...)
	}

	r.Proposal.Warnings = slices.Concat(warnings.Of(warnings.Unread, in.Warnings...), r.Proposal.Warnings, unallowed, denied, risks)
	r.Warnings = r.Proposal.Warnings.Lines()
	return r, err
}

// withoutRepairsOfUsers leaves out the NetworkPolicies of coarse namespaces. They only add to the user's own, so alone
// they would deny what those allow.
func withoutRepairsOfUsers(r suggest.Result) []k8s.Object {
	return slices.DeleteFunc(slices.Clone(r.Objects), func(o k8s.Object) bool {
		return o.Kind == k8s.KindNetworkPolicy && slices.Contains(r.Proposal.Coarse, o.Namespace)
	})
}

// afterApplying returns the policies that the cluster will have with a suggestion and the rest of its directory.
func (in *Recording) afterApplying(r suggest.Result, o suggest.Options) simulate.Sketch {
	after := simulate.Sketch{Cluster: "default"}

	isReplaced := map[string]bool{}
	for _, former := range slices.Concat(r.Proposal.Superseded, r.Proposal.Retired) {
		isReplaced[former.ID()] = true
	}
	for _, object := range slices.Concat(r.Objects, o.Layout.Existing, in.Cluster.Policies()) {
		if !isReplaced[object.ID()] {
			translated, _ := k8s.Translate(object, k8s.Options{ClusterName: after.Cluster}) // a note of the suggestion names it
			after.Policies = append(after.Policies, translated.Policies...)
		}
		isReplaced[object.ID()] = true
	}

	after.Policies = slices.DeleteFunc(allowall.Without(after.Policies), func(p *types.Policy) bool { return !p.Expires.IsZero() || p.Gateway != nil })
	return after
}

// isIrrelevant reports whether no policy of the namespace can follow from an event.
func isIrrelevant(e *gen.Event, namespace string) bool {
	if e.Source.IP != "" {
		return !touchesNamespace(&history.End{Labels: e.Source.Labels}, &history.End{Labels: e.Destination.Labels}, namespace)
	}

	// A frame that the node cannot parse, such as IPv6 on a node without it, has no addresses.
	lacksAnEnd := len(e.Source.Labels) == 0 || len(e.Destination.Labels) == 0
	return e.Type == gen.EventDrop && e.Destination.IP == "" && lacksAnEnd
}

// deniedWarnings counts the connections that a suggestion leaves out, and names the denied ones that it allows.
func (in *Recording) deniedWarnings(leftOut []*traffic.Connection, r suggest.Result) (list warnings.List, err error) {
	reopened, err := denials.Reopened(in.Record, r.Objects)
	for _, name := range reopened {
		text := "a rule allows " + name + ", which was denied at its last attempt; remove it if you closed that on purpose"
		list = append(list, warnings.Warning{Kind: warnings.Reopened, Subject: name, Text: text})
	}

	leftOut = slices.DeleteFunc(leftOut, func(c *traffic.Connection) bool {
		return slices.Contains(reopened, c.String()) || in.Cluster.HasGoneEnd(c)
	})
	list = append(list, warnings.Of(warnings.Blocked, in.blocked.Warnings(in.engine.Name, leftOut)...)...)
	return append(list, summaryOfDenied(leftOut, in.source)...), err
}

// summaryOfDenied counts the denied connections in one line, and those that the emergency switch has let pass in another.
func summaryOfDenied(all []*traffic.Connection, source string) warnings.List {
	bySwitch := map[string]bool{}
	for _, c := range all {
		if c.NeededSwitch {
			bySwitch[c.String()] = true
		}
	}

	dropped := slices.DeleteFunc(slices.Clone(all), func(c *traffic.Connection) bool { return bySwitch[c.String()] })
	list := denials.Summary(dropped, source)
	if len(bySwitch) > 0 {
		cause := warnings.Cause{
			Problem: "this leaves out " + spell.Count(len(bySwitch), "connection") + " that only the emergency switch allowed",
			Advice:  denials.AdviceToAllow(source),
		}
		list = append(list, warnings.Warning{Kind: warnings.LeftOut, Text: cause.Problem + "; " + cause.Advice, Parts: &cause})
	}
	return list
}
