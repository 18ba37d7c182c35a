package recorder

import (
	"cmp"
	"errors"
	"net/netip"
	"time"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/chained/connections"
	"github.com/weirnet/weir/pkg/datapath/nfct"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/endpointmanager"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/parser"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

// ConnectionLister reads the connections of a node.
type ConnectionLister struct {
	Maps      *pinned.Maps
	Endpoints *endpointmanager.Manager
	Addresses *ipcache.IPCache
	Names     *parser.Parser
	Chained   bool
	// BackendsOf returns false if there is no such frontend.
	BackendsOf func(workload.Frontend) ([]netip.AddrPort, bool)
	// Exposes reports whether a frontend is a load balancer, an external IP or a node port.
	Exposes func(workload.Frontend) bool
	// RuleAfterLookup returns the rule that allows an audited flow by its DNS name, or 0.
	RuleAfterLookup func(*flow.Flow) policytypes.RuleID
}

// group stands for connections that differ only in the client's port.
type group struct {
	called netip.AddrPort // the frontend that leads to the server, if that is known

	client                     netip.Addr
	server                     workload.Frontend
	named                      identity.NumericIdentity
	origin                     ipcache.Origin
	proxied, service, presumed bool
}

func groupOf(t nfct.Tuple) group {
	return group{client: t.From.Addr(), server: workload.Frontend{Addr: t.To, Proto: types.Proto(t.Protocol)}}
}

func tupleOf(f *ctmap.Flow) nfct.Tuple {
	return nfct.Tuple{Protocol: f.Protocol, From: f.Initiator, To: f.Responder}
}

// inUse reports whether an entry that has not expired stands for more than an attempt. A TCP connection must be answered,
// and not closed. Another protocol needs no answer if it has sent several packets: such an entry expires a minute after
// its last packet, so it still sends.
func inUse(f *ctmap.Flow) bool {
	switch protocol := types.Proto(f.Protocol); {
	case protocol == types.ProtoTCP:
		return f.SeenReply && !f.InitiatorClosing && !f.ResponderClosing
	case protocol.IsICMP():
		isEcho := f.Initiator.Port() != f.Responder.Port()
		return isEcho && f.Packets > 2
	}
	return f.SeenReply || f.Packets > 1
}

// Connections reports a verdict for each local end of the connections that are in use and not denied. It also reports,
// but not as open, lasting pings and the calls of pods to themselves. After an error it has reported what it could read.
func (l *ConnectionLister) Connections(report func(f *flow.Flow, open, direct bool)) error {
	calls := l.Calls()
	groups, err := l.groups(calls)

	boot := time.Now().Add(-bpf.FlowTime())
	for g, seconds := range groups {
		var opened time.Time
		if seconds != 0 {
			opened = boot.Add(time.Duration(seconds+1) * time.Second)
		}
		for _, f := range l.verdicts(g, opened) {
			report(&f, !f.Protocol.IsICMP(), !g.proxied && g.named == 0)
		}
	}

	// If Weir chooses the backend, the kernel does not store when a pod last called itself. So that call counts as recent for
	// as long as the pod is a backend.
	unread := l.services().EachHairpin(func(sent nfct.Tuple) { calls.groups[groupOf(sent)] = true })
	calls.ReportOwn(func(f *flow.Flow) { report(f, false, false) })
	return errors.Join(err, unread)
}

func (l *ConnectionLister) services() connections.ServiceTables {
	return connections.ServiceTables{Services: l.Maps.Services, Backups: l.Maps.Backups}
}

// groups returns the open connections with the newest ctmap.Flow.Opened of each group.
func (l *ConnectionLister) groups(calls FrontendCalls) (map[group]uint32, error) {
	untracked, realEnds, unlisted := l.foreign()
	groups := map[group]uint32{}
	now := uint32(bpf.FlowTime().Seconds())

	err := l.Maps.EachFlow(func(f ctmap.Flow) bool {
		calls.Note(&f)
		if f.Expires <= now {
			return true
		}

		seen := tupleOf(&f)
		listed, isListed := untracked[seen]
		delete(untracked, seen)
		delete(untracked, seen.Reversed())
		if !inUse(&f) || f.Exempt || f.Leg == ctmap.Server {
			return true
		}

		// In chained mode, a connection that is older than Weir gets the backend that kube-proxy chose.
		actual := seen
		if recorded, ok := realEnds[seen]; ok && f.Opened == 0 {
			actual = recorded
		} else if isListed {
			actual = listed.Judged
		}

		g := groupOf(actual)
		g.named = identity.NumericIdentity(f.Named)
		g.origin = ipcache.Origin{Outside: f.Outside, Forwarded: f.Forwarded, ByClient: f.ByClient, Chained: l.Chained}
		if f.ByClient {
			client, _ := l.services().Client(seen)
			g.client = cmp.Or(client, g.client)
		}
		g.proxied = f.Leg == ctmap.Client
		g.service = f.Service || actual != seen
		g.presumed = f.Presumed && actual == seen
		if actual != seen {
			g.called = seen.To
		} else if f.Service {
			g.called = l.services().Called(seen)
		}
		groups[g] = max(groups[g], f.Opened)
		return true
	})

	for _, c := range untracked {
		if c.Answered && !c.Closing && !types.Proto(c.Seen.Protocol).IsICMP() {
			g := groupOf(c.Judged)
			g.origin.Outside = c.Outside
			g.service = c.Judged != c.Seen
			groups[g] = now
		}
	}
	return groups, errors.Join(unlisted, err)
}

// foreign returns the connections that netfilter and the pods' sockets know, and the recorded ends of adopted ones.
func (l *ConnectionLister) foreign() (map[nfct.Tuple]connections.Connection, map[nfct.Tuple]nfct.Tuple, error) {
	if !l.Chained {
		return nil, nil, nil
	}

	list, err := connections.List(l.Maps, connections.PodsOf(l.Endpoints.Rows()))
	bySeen := make(map[nfct.Tuple]connections.Connection, len(list))
	for _, c := range list {
		bySeen[c.Seen] = c
	}

	realEnds, unread := l.services().PruneRealEnds(func(nfct.Tuple) bool { return true })
	return bySeen, realEnds, errors.Join(err, unread)
}

// FrontendCalls collects connections to frontends, to find the pods that call their own Service. It is for one goroutine.
type FrontendCalls struct {
	lister *ConnectionLister
	groups map[group]bool
}

// Calls returns an empty collection.
func (l *ConnectionLister) Calls() FrontendCalls { return FrontendCalls{l, map[group]bool{}} }

// Note takes an entry of the conntrack table, if kube-proxy translates it.
func (c FrontendCalls) Note(f *ctmap.Flow) {
	if f.Presumed {
		g := groupOf(tupleOf(f))
		g.presumed = true
		c.groups[g] = true
	}
}

// ReportOwn reports the calls whose client is among the backends, and empties the collection.
// Each becomes an egress row whose two ends and addresses are equal.
func (c FrontendCalls) ReportOwn(report func(*flow.Flow)) {
	for g := range c.groups {
		backends, _ := c.lister.BackendsOf(g.server)
		for _, backend := range backends {
			if backend.Addr() != g.client {
				continue
			}
			g.server.Addr = backend
			g.service = true
			for _, f := range c.lister.judge(g, time.Now()) {
				report(&f)
			}
		}
	}
	clear(c.groups)
}
