package opendenials

import (
	"net/netip"
	"path"
	"slices"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/internal/allowall"
	"github.com/weirnet/weir/internal/chained"
	"github.com/weirnet/weir/internal/history"
	"github.com/weirnet/weir/internal/identity/peerkind"
	"github.com/weirnet/weir/internal/why/rejudge"
	"github.com/weirnet/weir/pkg/labels"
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

// Judge is a JudgeFunc. Of the end that has not denied, only deny rules count; it has a row of its own once it denies too.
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
	if !server.runs || !j.mayCallAgain(row, client, evidence) {
		return Verdict{Review: history.ReviewGone}
	}
	if evidence.HasPassed {
		return Verdict{Review: history.ReviewAllowed}
	}

	// A new label mends a denial as well as a new rule does.
	event := row.Event()
	event.Source.Labels, event.Destination.Labels = client.labels, server.labels
	review := j.review(row, event, evidence.IsCurrent)
	searched := row.SearchedNames(j.hasNamespace)
	isAllowed := func(name string) bool {
		event.L7.Query = name
		return j.review(row, event, false) == history.ReviewAllowed
	}
	if review == history.ReviewOpen && slices.ContainsFunc(searched, isAllowed) {
		review = history.ReviewAllowed
	}
	return Verdict{
		Review:    review,
		ClientPod: client.pod,
		ServerPod: server.pod,
		Searched:  searched,
	}
}

// mayCallAgain reports whether a further call like that of the row is to be expected.
func (j Judge) mayCallAgain(row *history.Row, client presentEnd, evidence Evidence) bool {
	w := row.Client()
	switch {
	case client.runs:
		return true
	case evidence.HasSuccessor: // its row tells how the next run will fare
		return false
	case client.pod != nil:
		return true
	}

	// Failed pods are often deleted at once. A Job with a generated name comes only once, unless its series shows otherwise.
	isScheduled := w.Kind == "CronJob" || (w.Kind == "Job" && w == seriesOf(row))
	return (isScheduled || evidence.Repeats) && j.hasNamespace(w.Namespace)
}

func (j Judge) hasNamespace(name string) bool {
	rows := j.Explainer.Pods.Tables
	_, _, found := rows.Namespace(rows.DB.ReadTxn(), name)
	return found
}

func (j Judge) review(row *history.Row, event gen.Event, isCurrent bool) history.Review {
	if !isCurrent {
		event.Outcome = "" // the explainer then supposes a new lookup of the name
	}
	request, err := rejudge.Request(event.L7)
	if err != nil {
		return history.ReviewOpen
	}
	result, err := j.Explainer.Explain(why.Question{Flow: &event, Proto: row.Protocol, Request: request, VerdictOnly: true})
	if err != nil {
		return history.ReviewOpen
	}

	answer := result.Answers[0]
	subject, judgement := answer.From, answer.Explanation.Egress
	otherEnd := answer.Explanation.Ingress
	if row.Ingress {
		subject, judgement = answer.To, answer.Explanation.Ingress
		otherEnd = answer.Explanation.Egress
	}

	// Such a row lacks what may have decided, such as a query. So the verdict of its last attempt is the better evidence.
	isPartial := row.Widened() || row.Request.Protocol != ""

	switch {
	case judgement == nil || subject.Audit:
		return history.ReviewAllowed
	case rejudge.IsDenyRule(judgement), rejudge.IsDenyRule(otherEnd) && !row.Widened():
		return history.ReviewDenyRule
	case judgement.Verdict != types.Allow, allowall.Is(judgement.Decider().Resource), isPartial && isCurrent:
		return history.ReviewOpen
	}
	return history.ReviewAllowed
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
		present.runs = peerkind.IsNode(j.Explainer.Addresses.Lookup(addr).Identity)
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
