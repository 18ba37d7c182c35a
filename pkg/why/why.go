package why

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/egress/plan"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/hostpolicy"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/repository"
	"github.com/weirnet/weir/pkg/policy/target"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/policy/whytext"
	"github.com/weirnet/weir/pkg/proxy/fqdn"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/types"
)

// Question is a connection to judge.
type Question struct {
	From, To Side
	Port     uint16 // destination port, host order; 0 if PortName is set or the protocol has no ports
	PortName string // name of a port of the destination pod; for ICMP the number or name of a type, empty: the echo request
	Proto    types.Proto
	Request  *explain.Request   // nil: the question is about the connection
	Flow     *gen.Event         // if set, its ends count in place of From and To
	Engine   otherengine.Engine // another plugin that enforces some policies too; without a name, none is known

	// VerdictOnly spares a question about a Flow the call to the proxy, which only adds DNS names to the explanation.
	VerdictOnly bool
}

// Side is one end of the question: a pod, a node, an endpoint, an address, or many ends.
type Side struct {
	Namespace, Name string
	Node            string
	Endpoint        uint16
	Addr            netip.Addr
	Many            string // a workload, an outside host, a DNS name, or a Service, Ingress, CIDR or the world as package target writes them
}

// Explainer judges connections with the policies in force. The fields before Encryption are required.
type Explainer struct {
	Policies  *repository.Repository
	Endpoints *endpointmanager.Manager
	Addresses *ipcache.IPCache
	Names     *fqdn.Manager
	Pods      Pods
	Sources   Sources
	Host      *hostpolicy.Enforcer

	Encryption func(a, b netip.Addr) types.PathState // of the path between two addresses
	Gateways   gatewayRouter                         // nil: the egress gateway is off
	// SourceStates lets the Explainer predict the verdicts of other nodes; nil: their ends are not judged.
	SourceStates func() []source.Folder
	Frontends    *Frontends  // nil: a destination is the address that policies see
	NamesFull    func() bool // whether the DNS proxy has lately left addresses closed because of a limit
	// LookedUp returns the addresses of a name in the answers that an endpoint got, whether or not they are open. It may be nil.
	LookedUp func(endpoint uint16, pod, name string) []netip.Addr
	// WatchedNames is the reverse of LookedUp: it returns the names of an address in those answers. It may be nil.
	WatchedNames func(endpoint uint16, pod string, addr netip.Addr) []string

	index        *policy.Index                  // also has the identities of a flow that no pod has any more
	predictor    func() *predictor              // made at most once for a question
	learned      func() (fqdn.View, error)      // asks the proxy at most once for a question
	gatewayPlan  func() *plan.Plan              // made at most once for a question
	ownAddresses func() ([]link.Address, error) // likewise
	imported     func() []importedPod           // likewise
	source       target.End                     // of the question, if it is one end
	engine       otherengine.Engine             // of the question
}

// Explain judges a question. The result has a single answer unless it is about many ends.
// If a side or port is not known, it returns an *v1.Error.
func (x Explainer) Explain(q Question) (target.Result, error) {
	x.index = x.Policies.Index()
	x.engine = q.Engine
	x.predictor = sync.OnceValue(x.newPredictor)
	x.imported = sync.OnceValue(x.importedPods)
	x.gatewayPlan = sync.OnceValue(x.newGatewayPlan)
	x.ownAddresses = sync.OnceValues(link.Addresses)
	x.learned = sync.OnceValues(func() (fqdn.View, error) { return x.Names.View(context.Background()) })
	if q.Flow != nil {
		if q.VerdictOnly {
			x.learned = func() (fqdn.View, error) { return fqdn.View{}, nil }
		}
		return doubtUnjudged(x.explainFlow(q))
	}

	r, err := doubtUnjudged(x.explainWorkloads(q))
	x.noteClosedPolicies(r)
	return r, err
}

// doubtUnjudged keeps a result of which no end was judged from saying "allow". That a node has no host policy
// counts as its verdict, except on the usual node ports, which may lead to a pod that is not known.
func doubtUnjudged(r target.Result, err error) (target.Result, error) {
	if slices.ContainsFunc(r.Answers, target.Answer.Judged) {
		return r, err
	}
	for i, a := range r.Answers {
		port := a.Explanation.Port
		ofNode := identity.IsNode(a.From.Identity)
		if identity.IsNode(a.To.Identity) {
			ofNode = port < 30000 || port > 32767
		}
		if a.Verdict() == whytext.Allow && a.Via == "" && !ofNode && !isLoopback(a.From, a.To) {
			r.Answers[i].Doubt = "neither end is a pod or a known frontend of one; ask about the pod that gets the connection"
		}
	}
	return r, err
}

func (x Explainer) explain(q Question) (target.Result, error) {
	r, err := x.complete(x.judge(q))
	if err == nil && !target.HasBackends(q.To.Many) && slices.ContainsFunc(r.Answers, x.translates) {
		return x.followFrontends(r), nil
	}
	if err == nil {
		err = x.followDNSCache(r)
	}
	if err == nil && x.Frontends != nil && target.HasBackends(q.To.Many) && slices.ContainsFunc(r.Answers, func(a target.Answer) bool { return a.From.Labels.HasWorld() }) {
		r.Notes = append(r.Notes, "this holds if the backend sees the client's address, which a node that forwards it may replace; ask about the load balancer's address or the node port")
	}
	if err != nil || r.Many() || r.Verdict() != whytext.Allow || q.From.Addr.IsValid() || q.To.Addr.IsValid() || q.Proto.IsICMP() || q.From == q.To {
		return r, err
	}
	// Two names stand for the addresses of both families, of which only the first was judged.
	if all, err := x.complete(x.explainMany(q)); err == nil && all.Verdict() != whytext.Allow {
		return all, nil
	}
	return r, nil
}

// complete adds to each answer what depends on both of its ends.
func (x Explainer) complete(r target.Result, err error) (target.Result, error) {
	for i, a := range r.Answers {
		r.Answers[i] = x.completed(a)
	}
	return r, err
}

// revised corrects the predicted ends.
func (x Explainer) revised(a target.Answer) target.Answer {
	if a.From.Predicted != "" || a.To.Predicted != "" {
		p := *x.predictor()
		p.index = x.index
		p.revise(&a)
	}
	return a
}

func (x Explainer) completed(a target.Answer) target.Answer {
	a = x.revised(a)
	if x.Encryption != nil {
		a.Encryption = x.Encryption(a.From.Addr, a.To.Addr)
	}
	return x.withGateway(a)
}

func (x Explainer) judge(q Question) (target.Result, error) {
	q.From, q.To = x.thisNode(q.From, q.To), x.thisNode(q.To, q.From)
	if q.From.Many == "" {
		x.source, _ = x.find(q.From) // the error comes again below
	}
	if q.From.Many != "" || q.To.Many != "" {
		return x.explainMany(q)
	}
	from, err := x.end(q.From)
	if err != nil {
		return target.Result{}, err
	}
	to, err := x.end(q.To)
	if err != nil {
		return target.Result{}, err
	}
	if to = x.withNames(to); isLoopback(from, to) {
		for _, e := range []*target.End{&from, &to} {
			e.Policy, e.Predicted, e.JudgedOn, e.Reason = nil, "", "", "a connection to its own address does not leave the pod; other replicas need a rule"
		}
	}
	port := q.Port
	switch {
	case q.Proto.IsICMP():
		port, err = icmpType(q.PortName, q.Proto)
	case q.PortName != "":
		port, err = portByName(q.PortName, q.Proto, to)
	}
	if err != nil {
		return target.Result{}, err
	}
	a := x.answer(from, to, explain.Question{Proto: q.Proto, Port: port, Request: q.Request})
	return target.Result{Answers: []target.Answer{a}}, nil
}

func isLoopback(from, to target.End) bool { return from.Addr == to.Addr && hasOwnNetwork(to) }

// answer judges the protocol, port and request of q between two ends.
func (x Explainer) answer(from, to target.End, q explain.Question) target.Answer {
	from, to = x.besideEngine(from, to, q)
	q.From, q.To = from.Peer, to.Peer
	_, q.Policies = x.Policies.Policies()
	a := target.Answer{Family: target.IPv4, Explanation: explain.Explain(x.indexWith(to), q), From: from, To: to,
		Connection: fmt.Sprintf("%s -> %s %s", from.Name, to.Name, explain.PortText(q.Proto, q.Port))}
	if to.Addr.Is6() {
		a.Family = target.IPv6
	}
	return a
}

// icmpType reads a type by number or name. An empty text means the type of a ping.
func icmpType(text string, proto types.Proto) (uint16, error) {
	if text == "" {
		text = "EchoRequest"
	}
	if kind, ok := proto.ICMPType(text); ok {
		return uint16(kind), nil
	}
	n, err := strconv.ParseUint(text, 10, 8)
	if err != nil {
		return 0, v1.Errorf(v1.CodeInvalid, "give a number from 0 to 255 or a name such as EchoRequest", "%q is not a type of %s", text, proto)
	}
	return uint16(n), nil
}

func portByName(name string, proto types.Proto, to target.End) (uint16, error) {
	if to.Ports == nil {
		return 0, v1.Errorf(v1.CodeInvalid, "give the port's number", "port %q: the destination is not a pod of this node, so the names of its ports are not known", name)
	}
	port, ok := to.Ports[policytypes.NamedPort{Name: name, Proto: proto}]
	if !ok {
		next := "give the port's number"
		var names []string
		for p := range to.Ports {
			if p.Proto == proto {
				names = append(names, p.Name)
			}
		}
		if slices.Sort(names); len(names) > 0 {
			next += ", or one of its names: " + strings.Join(names, ", ")
		}
		return 0, v1.Errorf(v1.CodeInvalid, next, "port %q: %s has no %s port with this name", name, to.Name, proto)
	}
	return port, nil
}

// end finds a side. If it is this node, it gets the node's host policy.
func (x Explainer) end(s Side) (target.End, error) {
	out, err := x.find(s)
	out.JudgedOn = x.judgedOn(out)
	if peer := mesh.PeerOf(out.JudgedOn); err == nil && peer != "" {
		out.Reason = "it runs in the cluster " + peer + ", whose policies are not known here"
		return out, nil
	}
	if err == nil && out.JudgedOn != "" && x.SourceStates != nil {
		return x.predictor().withPolicy(out), nil
	}
	if err != nil || out.Identity != identity.ReservedHost {
		return out, err
	}
	host, err := x.Host.View()
	out.Policy, out.Audit, out.Reason = host.Policy, host.Audit, cmp.Or(host.Reason, out.Reason)
	return out, err
}

// find finds a side: an endpoint of this node, another pod that is known, or an address.
func (x Explainer) find(s Side) (target.End, error) {
	var e *endpoint.Endpoint
	switch {
	case s.Node != "":
		return x.nodeNamed(s.Node, s.Addr)
	case s.Name != "":
		for _, c := range x.Endpoints.List() {
			if p := c.Row().Pod; p.Name == s.Name && p.Namespace == s.Namespace {
				e = c
			}
		}
		if e == nil {
			return x.podElsewhere(s.Namespace, s.Name, s.Addr)
		}
	case s.Endpoint != 0:
		if e = x.Endpoints.ByID(s.Endpoint); e == nil {
			return target.End{}, v1.Errorf(v1.CodeNotFound, "list them with: weir endpoint list", "no endpoint %d on this node", s.Endpoint)
		}
	default:
		e = x.Endpoints.ByAddr(s.Addr)
	}
	if e == nil {
		return x.named(s.Addr), nil
	}
	row := e.Row()
	if row.Identity == 0 {
		return target.End{}, v1.Errorf(v1.CodeNotReady, fmt.Sprintf("weir endpoint log %d", row.ID), "endpoint %d has no identity yet", row.ID)
	}
	answer, err := x.Policies.Resolve(row.Subject())
	if err != nil {
		return target.End{}, err
	}
	name := row.Pod.String()
	if name == "" {
		name = fmt.Sprintf("endpoint %d", row.ID)
	}
	addr := cmp.Or(s.Addr, row.Addrs()[0])
	prefix := x.Addresses.PrefixIdentity(addr)
	peer := explain.Peer{Name: name, Identity: row.Identity, PrefixIdentity: prefix, Policy: answer.Policy, Audit: row.SettingsInForce().Audit, Addr: addr}
	if row.Degraded != "" {
		peer.IsTruncated, peer.InKernel = true, row.RealizedPolicy
	}
	return target.End{
		Peer:     peer,
		Endpoint: row.ID, Labels: row.Labels,
		Ports: orNone(row.NamedPorts),
	}, nil
}

// address returns the end for an address that is not an endpoint of this node.
func (x Explainer) address(a netip.Addr) target.End {
	entry := x.Addresses.Lookup(a)
	return target.End{
		Peer:   explain.Peer{Name: a.String(), Identity: entry.Identity, PrefixIdentity: entry.PrefixIdentity, Addr: a},
		Labels: x.labelsOf(entry.Identity).Unshared(entry.Prefix),
	}
}

func (x Explainer) labelsOf(id identity.NumericIdentity) labels.LabelArray {
	a, _ := x.index.Labels(id)
	return a
}
