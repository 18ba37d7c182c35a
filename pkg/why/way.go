package why

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// way leads from a client through a frontend to one backend. docs/services.md says what each policy sees.
type way struct {
	Explainer
	frontend
	asked       target.Answer // about the client and the frontend's own address
	entry       string        // the node that translates
	backend     target.End
	backendPort uint16
}

func (w way) startsAtEntry() bool { return w.nodeOf(w.asked.From) == w.entry }
func (w way) endsAtEntry() bool   { return w.nodeOf(w.backend) == w.entry }
func (w way) isExposed() bool {
	return w.kind != loadbalancer.ClusterIP && w.kind != loadbalancer.HostPort
}

// isUsed applies the traffic policies of the Service.
func (w way) isUsed() bool {
	switch {
	case w.kind == loadbalancer.ClusterIP:
		return w.startsAtEntry() && (w.endsAtEntry() || !w.service.LocalOnly)
	case w.endsAtEntry() || w.startsAtEntry() || !w.isExposed() || !w.service.Exposure.LocalOnly:
		return true
	}
	return !w.Frontends.Full && hasOwnNetwork(w.asked.From) // kube-proxy knows the pods of all nodes
}

func (w way) verdict() (a target.Answer) {
	client := w.asked.From
	q := w.asked.Explanation.Question
	q.Port = w.backendPort
	if w.startsAtEntry() && (w.Frontends.Full || w.atPod || (w.kind == loadbalancer.ClusterIP && w.Frontends.Balances(w.Frontend))) {
		a = w.withCalledAddress(w.translatedAtClient(q))
	} else {
		a = w.translatedAtEntry(q)
	}

	a.Via = fmt.Sprintf("%s on %s", w.Addr, w.entry)
	a.Connection = fmt.Sprintf("%s by %s to %s %s", w.asked.Connection, w.entry, w.backend.Name, explain.PortText(q.Proto, q.Port))
	owner := w.pod.Pod
	if w.service != nil {
		owner = target.ServicePrefix + w.service.Key()
	}
	a.Way = fmt.Sprintf("%s is a frontend (%s) of %s%s", w.Frontend, w.kind, owner, a.Way)

	if w.isExposed() && len(w.service.Exposure.SourceRanges) > 0 && (w.Frontends.Full || w.kind == loadbalancer.LoadBalancer) {
		ranges := loadbalancer.Clients(w.service.Exposure, w.Frontends.Full)
		if !slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return p.Contains(client.Addr) }) {
			a.Doubt = "the client is outside the loadBalancerSourceRanges, which may drop it before any policy; see weir service get " + w.service.Key()
		}
	}
	return a
}

// translatedAtClient judges a way on which both policies see the real ends.
func (w way) translatedAtClient(q explain.Question) target.Answer {
	client, backend := w.asked.From, w.backend
	if again, err := w.end(Side{Addr: client.Addr}); err == nil { // a doubt about the frontend's address does not count
		client = again
	}
	if client.Addr == backend.Addr {
		target.Hairpin(w.answer(client, backend, q).Explanation, &client.Peer, &backend.Peer)
	}
	return w.completed(w.answer(client, backend, q))
}

// withCalledAddress lets a rule for the address of an exposed frontend allow a pod's call, if only the default denies the backend.
func (w way) withCalledAddress(a target.Answer) target.Answer {
	if !w.atPod || !w.isExposed() || a.From.Addr == a.To.Addr || a.Explanation.Egress == nil {
		return a
	}

	e, atAddress := &a.Explanation, w.asked.Explanation.Egress
	switch {
	case !e.Egress.DeniesByDefault():
		if !denies(e.Egress) && !denies(atAddress) { // a change that only ends this rule would not close the call
			e.Egress = withJointChanges(e.Egress, policytypes.Deny, nil)
		}
	case atAddress == nil: // only the client's node can judge the address
		a.From, e.From = w.asked.From, w.asked.From.Peer
		e.Egress = nil
		if !denies(e.Ingress) {
			e.Verdict = policytypes.Allow
		}
	default:
		*e = e.WithCalledAddress(atAddress)
		if e.Egress == atAddress {
			parts := slices.Concat(w.asJudged(w.asked, policytypes.Egress), w.asJudged(a, policytypes.Ingress))
			e.Egress = withJointChanges(e.Egress, e.Verdict, parts)
			e.Ingress = withJointChanges(e.Ingress, e.Verdict, parts)
			a.Way = "; no egress rule is about the backend, so that for this address decides"
		}
	}
	return a
}

// translatedAtEntry joins the client's verdict on the frontend with the backend's verdict on the source that it sees.
func (w way) translatedAtEntry(q explain.Question) (a target.Answer) {
	parts := w.asJudged(w.asked, policytypes.Egress)
	var differing *target.End

	for i, source := range w.sources() {
		seenAtEgress := "that address"
		if w.judgesEgressAgain(source) {
			seenAtEgress = "both that address and the backend"
		} else {
			source.Policy = nil
			source.Predicted = ""
			source.JudgedOn = ""
		}

		next := w.completed(w.answer(source, w.backend, q))
		parts = slices.Concat(parts, w.asJudged(next, policytypes.Egress), w.asJudged(next, policytypes.Ingress))
		if i == 0 {
			a = next
			a.Way = fmt.Sprintf("; egress policy sees %s, and the backend sees %s", seenAtEgress, describe(source))
		} else if differing == nil && next.Verdict() != a.Verdict() {
			differing = &source
		}
	}
	if differing != nil {
		doubtSource(&a, *differing)
	}

	e := &a.Explanation
	a.From = w.asked.From
	e.From = w.asked.From.Peer
	if atFrontend := w.asked.Explanation.Egress; !denies(e.Egress) || denies(atFrontend) {
		e.Egress = atFrontend
	}
	if denies(e.Egress) {
		e.Verdict = policytypes.Deny
	}

	if e.Verdict == policytypes.Deny { // otherwise any change that closes the frontend is enough
		e.Egress = withJointChanges(e.Egress, e.Verdict, parts)
	}
	e.Ingress = withJointChanges(e.Ingress, e.Verdict, parts)
	return a
}

func denies(j *explain.Judgement) bool { return j != nil && j.Verdict == policytypes.Deny }

// doubtSource leaves the backend unjudged, because another possible source gets another verdict.
func doubtSource(a *target.Answer, other target.End) {
	a.Doubt = fmt.Sprintf("the backend may also see %s, with another verdict; make the connection, and ask weir why --last", describe(other))
	a.To.Policy = nil
	a.To.Predicted = ""
	a.To.JudgedOn = ""
	a.To.Reason = "the source depends on how the node masquerades"

	a.Explanation.To = a.To.Peer
	a.Explanation.Ingress = nil
	a.Explanation.Verdict = policytypes.Allow
}

// judgesEgressAgain reports whether the backend's link knows the source as a pod of its own node.
// It then judges both ends of the translated connection.
func (w way) judgesEgressAgain(source target.End) bool {
	return w.startsAtEntry() && w.endsAtEntry() && hasOwnNetwork(source) && hasOwnNetwork(w.backend)
}

// asJudged returns one direction of an answer, as the node that enforces it sees the peer. It returns nothing for an unjudged end.
func (w way) asJudged(a target.Answer, dir policytypes.Direction) []explain.Explanation {
	q := a.Explanation.Question
	subject, peer := a.From, a.To
	seen := &q.To
	if dir == policytypes.Ingress {
		subject, peer = a.To, a.From
		seen = &q.From
	}
	if subject.Policy == nil {
		return nil
	}

	index := w.index
	seen.Policy = nil
	if subject.Predicted != "" {
		index, seen.Identity = w.predictor().seenFrom(subject.JudgedOn, peer)
	}

	q.Policies = nil // the changes of a single part are not needed
	part := explain.Explain(index, q)
	_, part.Policies = w.Policies.Policies()
	return []explain.Explanation{part}
}

// withJointChanges replaces the changes of a judgement, which were searched without the other parts of the way.
// A suggested change must hold for each verdict on the way, and for each source that the backend may see.
func withJointChanges(j *explain.Judgement, whole policytypes.Verdict, parts []explain.Explanation) *explain.Judgement {
	if j == nil {
		return nil
	}

	out := *j // all backends share the judgement of the frontend
	out.Changes = nil
	if j.Verdict == whole {
		out.Changes = explain.JointChanges(j.Direction, parts...)
	}
	return &out
}

func describe(source target.End) string {
	switch {
	case source.PrefixIdentity.IsForwarded():
		return "a forwarded client, which passes only where every outside address would"
	case source.Masqueraded:
		return "world with the node's address " + source.Name
	case identity.IsNode(source.Identity):
		return "the node at " + source.Addr.String()
	}
	return source.Name
}

// sources returns the sources that the backend may see. There are several if other software chooses.
func (w way) sources() []target.End {
	client := w.asked.From
	mode := w.Frontends
	fromPod := hasOwnNetwork(client)
	var direct, oneLink bool
	if mode.HandsOver != nil && hasOwnNetwork(w.backend) && !w.endsAtEntry() {
		direct, oneLink = mode.HandsOver(w.Frontend)
	}

	switch {
	case direct && oneLink:
	case direct:
		return append(w.forwarded(), client)
	case mode.Full && !w.endsAtEntry():
		return w.knownOrForwarded()
	case mode.Full:
	case w.startsAtEntry() && !fromPod:
		return w.asNode(w.entry, false)
	case w.isExposed() && !w.service.Exposure.LocalOnly, client.Addr == w.backend.Addr:
		staysOnNode := mode.Chained && fromPod && w.startsAtEntry() && w.endsAtEntry() // the programs know its sender
		if mode.KubeProxy && !staysOnNode && w.kind != loadbalancer.HostPort && hasOwnNetwork(w.backend) {
			return w.knownOrForwarded()
		}
		return w.asNode(w.entry, w.endsAtEntry())
	case mode.Chained && fromPod && (!w.startsAtEntry() || w.kind == loadbalancer.HostPort):
		node := w.nodeOf(client) // the plugin may masquerade towards other nodes, and portmap within its subnet
		return append(w.asNode(node, node == w.nodeOf(w.backend)), client)
	}
	return []target.End{client}
}

// knownOrForwarded returns the source that policy sees of a client whose address the entry node replaces.
func (w way) knownOrForwarded() []target.End {
	client, knows := w.asked.From, w.Frontends.KnowsClients
	switch {
	case w.Proto == types.ProtoSCTP || !hasOwnNetwork(w.backend) || knows == nil || !knows():
	case identity.IsNode(client.Identity):
		return []target.End{w.masqueraded(client.Addr)}
	case client.Labels.HasWorld() && !client.Labels.HasReserved(labels.NameKubeAPIServer):
		return []target.End{client}
	}
	return w.forwarded()
}

func (w way) forwarded() []target.End {
	e := target.End{Peer: explain.Peer{
		Name:           target.World,
		Identity:       ipcache.WorldOf(w.backend.Addr),
		PrefixIdentity: identity.ForwardedOf(w.backend.Addr),
	}}
	e.Labels = w.labelsOf(e.Identity)
	return []target.End{e}
}

// asNode returns a source for each address that a node may give to a connection.
func (w way) asNode(name string, masqueraded bool) (out []target.End) {
	addrs := w.sourceAddrs(name)
	if len(addrs) == 0 {
		return w.forwarded()
	}

	node := w.address(addrs[0])
	for _, a := range addrs {
		e := w.masqueraded(a)
		if !masqueraded {
			e.Identity, e.Labels = node.Identity, node.Labels
			e.Masqueraded = false
		}
		out = append(out, e)
	}
	return out
}

// sourceAddrs returns the addresses that a node may have on the device towards the backend.
func (w way) sourceAddrs(name string) []netip.Addr {
	otherFamily := func(a netip.Addr) bool { return a.Is4() != w.backend.Addr.Is4() }
	addrs := slices.DeleteFunc(slices.Clone(w.Pods.nodeAddrs(name)), otherFamily)
	rows := w.Pods.Tables
	n, _, ok := rows.Nodes.Get(rows.DB.ReadTxn(), tables.NodeByName.Query(name))
	if !ok {
		return addrs
	}

	addrs = slices.DeleteFunc(append(addrs, n.Tunnels...), otherFamily)
	for _, p := range n.PodCIDRs {
		switch gateway := p.Addr().Next(); {
		case otherFamily(gateway):
		case w.Frontends.Chained: // those of a tunnel and of a bridge
			addrs = append(addrs, p.Addr(), gateway)
		case name == w.nodeOf(w.backend) || w.Host.TunnelPort != 0:
			return []netip.Addr{gateway}
		}
	}
	return addrs
}
