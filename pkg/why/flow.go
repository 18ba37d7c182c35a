package why

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// explainFlow judges the ends of a flow as who they were: by now their addresses may have other owners.
func (x Explainer) explainFlow(q Question) (target.Result, error) {
	e := q.Flow
	source, destination := e.Source, e.Destination
	source.Pod, destination.Pod = mesh.PodsOfEvent(e)
	from, errFrom := x.recordedEnd(source, e.Time)
	to, errTo := x.recordedEnd(destination, e.Time)
	if err := cmp.Or(errFrom, errTo); err != nil {
		return target.Result{}, err
	}

	subject, peer := &from, &to
	recorded := e.Destination // the peer, as the flow has it
	if e.Direction == gen.DirectionIngress {
		subject, peer = &to, &from
		recorded = e.Source
	}
	// A pod that is gone is judged here, but its own node was the host.
	if subject.Endpoint == 0 && subject.JudgedOn == "" && !identity.IsNode(subject.Identity) && identity.IsNode(peer.Identity) {
		if slices.Contains(recorded.Labels, "reserved:host") {
			peer.Identity = identity.ReservedHost
		} else if peer.Identity == identity.ReservedHost {
			peer.Identity = identity.ReservedRemoteNode
		}
	}

	asked := explain.Question{Proto: q.Proto, Port: e.Destination.Port, Request: q.Request}
	if q.Proto.IsICMP() {
		asked.Port = uint16(e.IcmpType)
	}
	x.source = from
	a := x.answer(from, x.withNames(to), asked)

	named, ok := x.afterLookup(a, e.Destination.Names)
	mayLookUp := from.Policy != nil && from.Policy.Egress.AllowsLookup(e.Destination.Names...)
	if ok && mayLookUp && (from.Endpoint == 0 || e.Outcome != "dropped") {
		a = named // the pod looks the name up again before its next connection
	} else if ok {
		a.To.Unnamed = cmp.Or(a.To.Unnamed, x.lookupAdvice())
		a = x.answer(from, a.To, asked)
	} else if a.To.Unnamed != "" && e.Destination.AnswerExpired.IsZero() { // no lookup would help
		a.To.Unnamed = ""
		a = x.answer(from, a.To, asked)
	}
	return target.Result{Answers: []target.Answer{x.completed(a)}}, nil
}

// afterLookup returns the answer for a source that has just looked the names up, if only that would allow it.
func (x Explainer) afterLookup(a target.Answer, names []string) (target.Answer, bool) {
	e := a.Explanation
	if e.Verdict == policytypes.Allow {
		return a, false
	}

	to, ok := x.asLookedUp(a.To, names)
	if !ok {
		return a, false
	}
	a = x.answer(a.From, to, e.Question)
	return a, a.Explanation.Verdict == policytypes.Allow
}

func (x *Explainer) recordedEnd(p gen.EventPeer, seen time.Time) (target.End, error) {
	addr, errAddr := netip.ParseAddr(p.IP)
	had, errLabels := labels.ParseArray(p.Labels...)
	if err := cmp.Or(errAddr, errLabels); err != nil {
		return target.End{}, v1.Errorf(v1.CodeInvalid, "give a line of weir observe -o json", "an end of the flow cannot be read: %v", err)
	}

	namespace, name, _ := strings.Cut(p.Pod, "/")
	now, err := x.end(Side{Namespace: namespace, Name: name, Addr: addr})
	lost := func(l labels.Label) bool { return !slices.Contains(now.Labels, l) }
	namespace, wasPod := had.Get(labels.SourceK8s, labels.KeyPodNamespace)
	switch {
	case wasPod && (err != nil || slices.ContainsFunc(had, lost)):
		p.Workload = history.Owner(p.Workload, seen)
		return x.formerPod(p, namespace, addr, had), nil
	case had.HasWorld() && identity.IsNode(now.Identity):
		client := x.masqueraded(addr)
		if where := identity.NumericIdentity(p.PrefixIdentity); where.IsForwarded() {
			client.PrefixIdentity, client.Masqueraded = where, false
		}
		return client, nil
	case had.HasReserved(history.UnknownPod) && identity.IsNode(now.Identity): // that node has masqueraded the pod
		now.Identity, now.PrefixIdentity = identity.ReservedUnknownPod, 0
		now.Labels = x.labelsOf(now.Identity)
	case !identity.IsNode(now.Identity) && (had.HasReserved(labels.NameHost) || had.HasReserved(labels.NameRemoteNode)): // the node is gone
		now = x.address(addr)
		now.Identity = identity.ReservedRemoteNode
		now.Labels = x.labelsOf(identity.ReservedRemoteNode)
	}
	return now, err
}

// formerPod adds the identity of a pod that is gone or has other labels. A replica lends it the names of its ports.
func (x *Explainer) formerPod(p gen.EventPeer, namespace string, addr netip.Addr, had labels.LabelArray) target.End {
	out := x.address(addr)
	for replica := range x.Pods.Tables.PodsOf(x.Pods.Tables.DB.ReadTxn(), namespace) {
		if replica.Key() == p.Pod || (p.Workload != "" && history.Owner(replica.Workload, time.Now()) == p.Workload) {
			out.Ports = x.asPod(out, replica).Ports
			if (&history.End{Labels: p.Labels}).Fits(replica) { // the pods of one owner may have different roles
				break
			}
		}
	}

	out.Name = cmp.Or(p.Pod, p.Workload, p.IP)
	out.Labels = had
	x.index, out.Identity = explain.WithIdentity(x.index, had)
	if peer := mesh.PeerOf(p.Pod); peer != "" { // no policy of this cluster governs it
		out.JudgedOn = x.Pods.nodeOfPeerPod(addr, peer)
		out.Reason = "it ran in the cluster " + peer + ", whose policies are not known here"
		return out
	}
	x.index, _ = x.index.Apply(policy.Events{Pods: map[netip.Addr]policy.Pod{addr: {Identity: out.Identity, NamedPorts: out.Ports}}})
	_, policies := x.Policies.Policies()
	out.Policy = x.Policies.Preview(policy.Subject{Identity: out.Identity, Labels: had, NamedPorts: out.Ports}, policies)
	return out
}

// masqueraded returns a client that has the address of a node, as the pods of that node see it.
func (x Explainer) masqueraded(addr netip.Addr) target.End {
	e := x.address(addr)
	e.Identity = ipcache.WorldOf(addr)
	e.Masqueraded = true
	e.Labels = x.labelsOf(e.Identity)
	return e
}
