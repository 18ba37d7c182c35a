package parser

import (
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/monitor"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/service/loadbalancer"
	"github.com/weirnet/weir/pkg/service/standin"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// identities knows the labels of identity numbers; identity/cache is one.
type identities interface {
	// Held returns the labels of an identity; nil: it is not known.
	Held(identity.NumericIdentity) labels.LabelArray
}

// rules finds a rule by its number. A number never gets another rule. policy/repository
// is one.
type rules interface {
	Rule(policytypes.RuleID) (policytypes.RuleRef, bool)
	Policies() (revision uint64, inForce []*policytypes.Policy)
}

// cluster knows the pods and Services of this moment.
type cluster interface {
	// Pod returns a Pod object, or nil.
	Pod(namespace, name string) *workload.Pod
	// At returns the identity of an address, and the pod of another node that has it, or nil.
	At(netip.Addr) (identity.NumericIdentity, *workload.Pod)
	// Services returns the same slice until the Services change.
	Services() []loadbalancer.Service
}

// Parser makes flows. Its methods may be called from any goroutine.
type Parser struct {
	// Encryption returns the state of the path between two addresses. It may be nil; set it before the first flow.
	Encryption func(a, b netip.Addr) types.PathState
	// Gateway returns the way of a local pod through an egress gateway, or nil. It may be nil too.
	Gateway func(pod, destination netip.Addr) *egress.Path
	// StandIns returns the addresses that stand for Services. It may be nil too.
	StandIns func() *standin.Set
	// PrefixAt returns the longest prefix of the policies that has an address. It may be nil too.
	PrefixAt func(netip.Addr) netip.Prefix
	// ClientOf reports whether from stands for forwarded clients, and returns the client of the connection if the
	// programs have recorded it. It may be nil too.
	ClientOf func(protocol types.Proto, from, to netip.AddrPort) (client netip.Addr, forwarded bool)
	// UDPIdle is the setting udp-idle-timeout; 0: its default.
	UDPIdle time.Duration

	ends     ends
	rules    ruleBook
	cluster  cluster
	remotes  remotes
	services services
	names    dnsNames
	quiet    [1 << 16 / 64]atomic.Uint64 // a bit for each endpoint id

	started              time.Time
	pushedOut, unwatched atomic.Uint64
}

// New returns a parser that knows no endpoint yet.
func New(ids identities, r rules, c cluster) *Parser {
	return &Parser{
		cluster: c, ends: newEnds(ids, c), rules: ruleBook{source: r, refs: map[policytypes.RuleID]rule{}},
		remotes: remotes{cluster: c, pods: map[netip.Addr]*remote{}}, services: services{cluster: c}, started: time.Now(),
	}
}

// Expect names the endpoints of the last agent until they are restored, for the events that
// have waited in the kernel. Call it before Observe.
func (p *Parser) Expect(records []endpoint.Record) {
	p.ends.mu.Lock()
	defer p.ends.mu.Unlock()
	for _, r := range records {
		for _, a := range r.Addrs() {
			p.ends.tenants[a] = &tenant{pod: r.Pod.String(), endpoint: r.ID, device: deviceOf(r.Link), identity: r.Identity, created: r.Created, left: time.Now()}
		}
	}
}

// Observe takes note of a change of an endpoint.
func (p *Parser) Observe(ev endpointmanager.Event) {
	if id := ev.New.ID; ev.New.Quiet {
		p.quiet[id/64].Or(1 << (id % 64))
	} else {
		p.quiet[id/64].And(^(1 << (id % 64)))
	}
	switch {
	case ev.Kind == endpointmanager.EventCreated:
		p.ends.arrive(ev.New, time.Now())
	case ev.Kind == endpointmanager.EventDeleted:
		p.ends.leave(ev.New, time.Now())
	case ev.Old.Identity != ev.New.Identity || ev.Old.Pod != ev.New.Pod:
		p.ends.rename(ev.New)
	}
}

// Flow returns an event with its names.
func (p *Parser) Flow(e monitor.Event) (f flow.Flow) {
	p.revealClient(e.Protocol, &e.Source, &e.Destination)
	p.revealClient(e.Protocol, &e.Destination, &e.Source)
	f = flow.Flow{
		Time: e.Time, Type: e.Type, Verdict: e.Verdict, Reason: e.Reason, Direction: e.Direction, Endpoint: e.Endpoint,
		Protocol: e.Protocol, TCPFlags: e.TCPFlags, ICMPType: e.ICMPType, ICMPCode: e.ICMPCode, Length: e.Length, Rule: e.Rule, Lost: e.Lost, Flags: e.Flags, Version: e.Version,
		Source:      flow.Peer{Addr: e.Source.Addr, Port: e.Source.Port, PrefixIdentity: e.Source.PrefixIdentity},
		Destination: flow.Peer{Addr: e.Destination.Addr, Port: e.Destination.Port, PrefixIdentity: e.Destination.PrefixIdentity},
	}
	if e.Type == flow.Lost {
		return f
	}
	f.Source.End, f.Destination.End = p.ends.both(&e)
	p.nameOwnPrefix(&f.Source)
	p.nameOwnPrefix(&f.Destination)
	if from := &f.Source; from.Endpoint == 0 && identity.IsPod(from.Identity) {
		from.End = p.remotes.named(from.End, from.Addr, e.Time)
	} else if from.Identity == identity.ReservedWorldIPv4 || from.Identity == identity.ReservedWorldIPv6 {
		owner, _ := p.cluster.At(from.Addr)
		from.Forwarded = owner == identity.ReservedHost || identity.IsNode(owner) && !from.PrefixIdentity.IsForwarded()
	}
	if to := &f.Destination; to.Endpoint == 0 && identity.IsPod(to.Identity) {
		to.End = p.remotes.named(to.End, to.Addr, e.Time)
	} else if to.Endpoint == 0 {
		p.names.name(&f, e.Time)
	}
	if e.Service {
		p.services.name(&f)
	}
	p.nameStandIn(&f)
	r := p.rules.get(e.Rule)
	f.Ref, f.Match = r.Ref, r.match
	p.notePath(&f)
	return f
}

// nameOwnPrefix gives a peer with a shared identity the label of its own prefix, instead of the leader's.
func (p *Parser) nameOwnPrefix(peer *flow.Peer) {
	if p.PrefixAt != nil && peer.Identity.IsLocal() && peer.Labels.IsSharedPrefix() {
		own := *peer.End
		own.Labels = own.Labels.Unshared(p.PrefixAt(peer.Addr))
		peer.End = &own
	}
}

// notePath adds encryption and egress gateway. It leaves out other drops than those of policy, whose addresses may be forged.
func (p *Parser) notePath(f *flow.Flow) {
	if p.Encryption != nil && f.OfConnection() {
		f.Encryption = p.Encryption(f.Source.Addr, f.Destination.Addr)
	}

	passes := f.Type == flow.Audit || f.Verdict == policytypes.Allow
	leaves := f.Source.Endpoint != 0 && f.Destination.Identity != identity.ReservedHost // the Node object lacks some addresses
	if p.Gateway != nil && f.OfConnection() && passes && leaves {
		f.Gateway = p.Gateway(f.Source.Addr, f.Destination.Addr)
	}
}
