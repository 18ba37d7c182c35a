package opendenials

import (
	"net/netip"
	"path"
	"slices"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/why"
	"github.com/weirnet/weir/pkg/workload"
)

// Judge judges rows by the present state of the agent.
type Judge struct {
	Explainer why.Explainer
	Nodes     *KnownNodes
	Chained   chained.Settings
}

// Judge is a JudgeFunc. A denial is allowed only if both ends allow it.
func (j Judge) Judge(row *history.Row, evidence Evidence) Verdict {
	rows := j.Explainer.Pods.Tables
	if isSynced, _ := rows.Synced(rows.DB.ReadTxn()); !isSynced { // every pod would seem gone
		return Verdict{}
	}
	if row.To.IsOutside() && j.Nodes.InPodNetwork(row.Example.ToAddr) {
		return Verdict{Review: history.ReviewUnknownPod}
	}

	client := j.presentEnd(row.From, row.Example.FromPod, row.Example.FromAddr)
	server := j.presentEnd(row.To, row.Example.ToPod, row.Example.ToAddr)
	isReplaced := !client.runs && evidence.HasSuccessor // the later row tells how the next run will fare
	if isReplaced || !j.mayReturn(row.From, client) || !j.mayReturn(row.To, server) {
		return Verdict{Review: history.ReviewGone}
	}
	if evidence.HasPassed {
		return Verdict{Review: history.ReviewAllowed}
	}

	// A new label mends a denial as well as a new rule does.
	event := row.Event()
	event.Source.Labels, event.Destination.Labels = client.labels, server.labels
	v := j.review(row, event, evidence)
	searched := row.SearchedNames(j.hasNamespace)
	isAllowed := func(name string) bool {
		event.L7.Query = name
		return j.review(row, event, Evidence{HasGoneOn: true}).Review == history.ReviewAllowed
	}
	if v.Review == history.ReviewOpen && slices.ContainsFunc(searched, isAllowed) {
		v = Verdict{Review: history.ReviewAllowed}
	}

	v.ClientPod, v.ServerPod = client.pod, server.pod
	v.Searched = searched
	return v
}

// mayReturn reports whether an end can take part in a further call. Failed pods are often deleted at once, and a workload
// may be scaled to zero, so a pod counts while its namespace exists.
func (j Judge) mayReturn(e *history.End, present presentEnd) bool {
	return present.runs || present.pod != nil || j.hasNamespace(e.Namespace())
}

func (j Judge) hasNamespace(name string) bool {
	rows := j.Explainer.Pods.Tables
	_, _, found := rows.Namespace(rows.DB.ReadTxn(), name)
	return found
}

func (j Judge) review(row *history.Row, event gen.Event, evidence Evidence) Verdict {
	if !evidence.IsCurrent {
		event.Outcome = "" // the explainer then supposes a new lookup of the name
	}
	own, other, err := j.judgeEnds(row, event)
	if err != nil {
		return Verdict{Review: history.ReviewOpen}
	}

	// Such a row lacks what may have decided, such as a query. So the verdict of its last attempt is the better evidence.
	isPartial := row.Widened() || row.Request.Protocol != ""
	isEnforced := own.judgement != nil && !own.Audit

	switch {
	case own.deniesByRule(), explain.IsDenyRule(other.judgement) && !row.Widened():
		return Verdict{Review: history.ReviewDenyRule}
	case own.denies(), isEnforced && isPartial && evidence.IsCurrent:
		return Verdict{Review: history.ReviewOpen}
	case other.denies() && !evidence.HasGoneOn:
		return Verdict{Review: history.ReviewOpen, OtherEndsRule: other.rule()}
	}
	return Verdict{Review: history.ReviewAllowed}
}

// judgedEnd is one end of a row under the present policies.
type judgedEnd struct {
	target.End
	judgement *explain.Judgement // nil: no policy governs it, or it cannot be judged here
}

// denies reports whether the user's policies stop the call. What only the emergency switch allows counts as denied.
func (e judgedEnd) denies() bool {
	if e.judgement == nil || e.Audit {
		return false
	}
	return e.judgement.Verdict != types.Allow || allowall.Is(e.judgement.Decider().Resource)
}

func (e judgedEnd) deniesByRule() bool { return !e.Audit && explain.IsDenyRule(e.judgement) }

func (e judgedEnd) rule() string { return e.judgement.Decider().String() }

// judgeEnds returns the end that has recorded a row, and the other one.
func (j Judge) judgeEnds(row *history.Row, event gen.Event) (own, other judgedEnd, err error) {
	request, err := explain.RequestOf(event.L7)
	if err != nil {
		return own, other, err
	}
	result, err := j.Explainer.Explain(why.Question{Flow: &event, Proto: row.Protocol, Request: request, VerdictOnly: true})
	if err != nil {
		return own, other, err
	}

	answer := result.Answers[0]
	client := j.withAudit(judgedEnd{answer.From, answer.Explanation.Egress}, row.From)
	server := j.withAudit(judgedEnd{answer.To, answer.Explanation.Ingress}, row.To)
	if row.Ingress {
		return server, client, nil
	}
	return client, server, nil
}

// withAudit gives a pod without an endpoint on this node the mode of its namespace.
func (j Judge) withAudit(e judgedEnd, recorded *history.End) judgedEnd {
	if e.Endpoint == 0 && j.Chained.On && !j.Chained.Enforces(recorded.Namespace()) {
		e.Audit = true
	}
	return e
}

// presentEnd is what has become of an end of a row.
type presentEnd struct {
	runs   bool          // also true for an outside end, and for a node that is still in the cluster
	pod    *workload.Pod // it may have ended
	labels []string
}

func (j Judge) presentEnd(e *history.End, name string, addr netip.Addr) presentEnd {
	present := presentEnd{runs: true, labels: e.Labels}
	if e.Is(labels.NameRemoteNode) && !e.Forwarded {
		present.runs = identity.IsNode(j.Explainer.Addresses.Lookup(addr).Identity)
	}
	if e.Namespace() == "" {
		return present
	}

	present.pod = j.podOrReplica(e, name)
	switch {
	case present.pod == nil: // a peer's pod has no object here, nor has a container outside Kubernetes
		now := j.labelsAt(addr)
		present.runs = !slices.ContainsFunc(e.Labels, func(l string) bool { return !slices.Contains(now, l) })
	case present.pod.Ended():
		present.runs = false
	case len(present.pod.IPs) > 0:
		if now := (history.End{Labels: j.labelsAt(present.pod.IPs[0])}); now.Namespace() == e.Namespace() {
			present.labels = now.Labels
		}
	}
	return present
}

// podOrReplica returns the recorded pod, or else one that stands in for it, or nil. It prefers one that has not ended.
// A pod with other labels stands in only where all pods come from one template; an operator's pods may have different roles.
func (j Judge) podOrReplica(e *history.End, name string) *workload.Pod {
	rows := j.Explainer.Pods.Tables
	txn := rows.DB.ReadTxn()

	pod, _, exists := rows.Pod(txn, e.Namespace(), path.Base(name))
	if e.Workload == "" || (exists && !pod.Ended()) {
		return pod
	}

	now := time.Now()
	for replica := range rows.PodsOf(txn, e.Namespace()) {
		switch {
		case replica.Ended() || history.Owner(replica.Workload, now) != e.Workload:
		case e.Fits(replica):
			return replica
		case !e.IsRun():
			pod = replica
		}
	}
	return pod
}

func (j Judge) labelsAt(addr netip.Addr) []string {
	found, _ := j.Explainer.Policies.Index().Labels(j.Explainer.Addresses.Lookup(addr).Identity)
	return found.Strings()
}
