package flow

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/types"
)

// Type is the kind of an event.
type Type uint8

// The types of events. Drop, Verdict and Audit are numbered as in bpf/lib/types.h.
const (
	Drop    Type = 1   // a packet was dropped
	Verdict Type = 2   // a connection was judged in one direction
	Audit   Type = 3   // a connection was denied in one direction and let through all the same
	Ended   Type = 4   // a connection left the conntrack table; see Flow.Closed
	Request Type = 129 // the proxy handled an HTTP request or a DNS query; see Flow.L7
	Change  Type = 130 // the agent changed its state; only Time and Agent are set
	Lost    Type = 255 // events are missing here; only Time, Lost, Loss and maybe Endpoint are set
)

// String prints "drop", "verdict", "audit", "end", "l7", "agent" or "lost".
func (t Type) String() string {
	switch t {
	case Drop:
		return "drop"
	case Verdict:
		return "verdict"
	case Audit:
		return "audit"
	case Ended:
		return "end"
	case Request:
		return "l7"
	case Change:
		return "agent"
	case Lost:
		return "lost"
	}
	return fmt.Sprintf("type %d", uint8(t))
}

// End says who was at an address. Flows share it, and nobody changes it.
type End struct {
	Identity identity.NumericIdentity
	Labels   labels.LabelArray // of the identity; nil: not known
	Pod      string            // namespace/name, and @cluster for that of a peer; empty: no known pod
	Endpoint uint16            // 0: no endpoint of this node
	Device   Device            // the node's side of the endpoint's link
	Workload string            // the pod's controller as Kind/name, such as Deployment/web; empty: none
	Service  string            // namespace/name of the Service through which the client reached this end
	Names    []string          // DNS names that the client resolved to this address, without the final dot

	// AnswerExpired is the end of the DNS answer that would have allowed a denied connection to this end.
	AnswerExpired time.Time
}

// Device is a network device of the node; zero: none.
type Device struct {
	Index int
	Name  string
}

// Namespace returns the namespace of the pod, from its name or its labels, or else that of
// the Service; empty: neither is known.
func (e *End) Namespace() string {
	if namespace, _, ok := strings.Cut(e.Pod, "/"); ok {
		return namespace
	}
	if namespace, ok := e.Labels.Get(labels.SourceK8s, labels.KeyPodNamespace); ok {
		return namespace
	}
	namespace, _, _ := strings.Cut(e.Service, "/")
	return namespace
}

// Group names the end together with its replicas: namespace/workload, or else the pod, the
// Service, a DNS name or the identity. Outside addresses without a name are "world", except API servers.
func (e *End) Group() string {
	_, workload, _ := strings.Cut(e.Workload, "/")
	switch {
	case workload != "":
		return e.Namespace() + "/" + workload
	case mesh.PeerOf(e.Pod) != "":
		return mesh.PodGroup(e.Pod, e.Labels.Strings())
	case e.Pod != "":
		return e.Pod
	case e.Service != "":
		return "svc:" + e.Service
	case len(e.Names) > 0:
		return e.Names[0]
	case e.Labels.HasWorld() && e.Labels.HasReserved(labels.NameKubeAPIServer):
		return labels.NameKubeAPIServer
	case e.Labels.HasWorld():
		return labels.NameWorld
	case e.Identity.IsReserved() || e.Identity == identity.InvalidIdentity:
		return e.Identity.String()
	}
	return fmt.Sprintf("identity %d", uint32(e.Identity))
}

// Peer is one end of a flow.
type Peer struct {
	*End                                    // nil only in flows of the types Lost and Change
	Addr           netip.Addr               // zero if the packet was not IP
	PrefixIdentity identity.NumericIdentity // 0 if no prefix selector covers the address
	Port           uint16                   // of an ICMP echo: the identifier, at the source
	Forwarded      bool                     // Addr is the node's own, and stands for an outside client
}

// Flow is one event with names. Its source is the initiator of the connection if
// OfConnection says so, and otherwise the sender of the packet.
type Flow struct {
	Seq         uint64  // position in the history, from 1; 0 for a reader's own loss
	Origin      *Origin // set by the history
	L7          *L7     // of type Request
	Closed      *Closed // of type Ended
	Agent       *Agent  // of type Change
	Time        time.Time
	Source      Peer
	Destination Peer
	Ref         *policytypes.RuleRef // the rule that decided; nil: none, or not known any more
	Gateway     *egress.Path         // of an allowed connection, when the agent read the event; nil: none
	Rule        policytypes.RuleID   // its number; 0: none
	Length      uint32               // bytes from the network header on
	Lost        uint64               // number of lost events, if the type is Lost
	Endpoint    uint16               // id of the endpoint whose policy or program decided; for type Lost: the endpoint that sent more events than its share
	Type        Type
	Verdict     policytypes.Verdict
	Reason      drop.Reason // drop.Forwarded for an allow
	Direction   policytypes.Direction
	Protocol    types.Proto // ProtoAny if the packet was not IP
	TCPFlags    TCPFlags
	ICMPType    uint8 // of ICMP and ICMPv6
	ICMPCode    uint8
	Match       Match // of Ref
	Flags       Flags
	ViaService  bool            // the client connected to a Service
	Version     uint8           // of the data plane's record; 0 has no flag but Proxied
	Loss        Loss            // of type Lost
	Encryption  types.PathState // of the path between the ends, when the agent read the event
}

// HasPeers reports whether the flow is about traffic, so that both of its peers have an End.
func (f *Flow) HasPeers() bool { return f.Source.End != nil && f.Destination.End != nil }

// OfConnection reports whether the source is known to be the initiator of a connection.
func (f *Flow) OfConnection() bool { return f.HasPeers() && (f.Type != Drop || f.Reason.IsPolicy()) }

// Outcome says what happened to the traffic: "forwarded", "redirected" (to the proxy),
// "dropped", or "audit" (denied, but let through).
func (f *Flow) Outcome() string {
	switch {
	case f.Type == Audit || f.L7 != nil && f.L7.Audit:
		return "audit"
	case f.Verdict != policytypes.Allow:
		return "dropped"
	case f.Flags.Has(Proxied) && f.Type == Verdict:
		return "redirected"
	}
	return "forwarded"
}

// UUID identifies the flow among those of all nodes and all starts of their agents. It is
// empty for a flow that is in no history.
func (f *Flow) UUID() string {
	if f.Origin == nil || f.Seq == 0 {
		return ""
	}
	run := f.Origin.Run
	return fmt.Sprintf("%08x-%04x-8%03x-8%03x-%012x", run>>32, run>>16&0xffff, run>>4&0xfff, run&0xf, f.Seq&(1<<48-1)) // RFC 9562, version 8
}

// Flags describe the packet of an event. They are numbered as in bpf/lib/types.h.
type Flags uint8

// The flags.
const (
	Reply       Flags = 1 << iota // the dropped packet is known to have gone to the initiator
	Proxied                       // the connection goes through the proxy
	Upstream                      // the dropped packet was between the proxy and the server
	Midstream                     // a TCP segment without SYN
	Presumed                      // kube-proxy chooses the backend; the destination is the one that enforcement would choose
	Several                       // with Presumed: the Service has other backends too
	NeedsLookup                   // an audited connection is allowed by its DNS name, once the pod looks that up through the proxy; the agent sets it
)

// Overruled marks both flows of a packet that one end allowed and the other end dropped. The
// agent sets it, not the kernel.
const Overruled Flags = 1 << 7

// Has reports whether a flag is set.
func (f Flags) Has(flag Flags) bool { return f&flag != 0 }

// TCPFlags are the flags of a TCP header (RFC 9293, section 3.1).
type TCPFlags uint8

// String prints the names of the flags that are set, as "SYN,ACK".
func (f TCPFlags) String() string {
	names := ""
	for i, name := range []string{"FIN", "SYN", "RST", "PSH", "ACK", "URG", "ECE", "CWR"} {
		if f&(1<<i) == 0 {
			continue
		}
		if names != "" {
			names += ","
		}
		names += name
	}
	return names
}
