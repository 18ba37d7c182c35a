package flow

import (
	"net/netip"
	"time"

	"github.com/weirnet/weir/pkg/labels"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// Origin is the agent that saw a flow.
type Origin struct {
	Cluster, Node string
	Run           uint64 // random, and new with each start
	// Labels returns the present labels of the node. It may be nil.
	Labels func() labels.LabelArray
}

// String prints cluster/node, or only the node if the cluster has no name.
func (o *Origin) String() string {
	if o.Cluster == "" {
		return o.Node
	}
	return o.Cluster + "/" + o.Node
}

// Match says whether a written rule restricts peers (L3), ports (L4) or only the protocol.
type Match uint8

// The kinds of matches, numbered as in the observer API.
const (
	MatchNone Match = iota // a default decided, or the rule is no longer in force
	MatchL3
	MatchL3L4
	MatchL4
	MatchAll
	MatchL3Proto
	MatchProto
)

// Loss says where events were lost.
type Loss uint8

// The places of a loss.
const (
	LossKernel Loss = iota // the kernel's ring was full, or an endpoint exceeded its share of it
	LossReader             // this reader was too slow
	LossEnds               // more connections ended at once than the history takes
	LossProxy              // the proxy's queue was full
)

// String prints "kernel", "reader", "ends" or "proxy".
func (l Loss) String() string {
	return [...]string{"kernel", "reader", "ends", "proxy", "unknown"}[min(l, LossProxy+1)]
}

// PushedOut is the end of a connection that the kernel removed from a full table. It has no
// packets and bytes, and Ended is the time at which the agent noticed it.
const PushedOut = "pushed-out"

// Closed describes a connection that has ended.
type Closed struct {
	How             string    // "closed", "reset", "expired" (idle for too long), "purged" (its pod was deleted) or PushedOut
	Opened, Ended   time.Time // of the first and the last packet, exact to a second; Opened may be zero
	Packets, Bytes  uint64    // of both directions
	Egress, Ingress Rule      // that allowed it; zero for an end that is not on this node
}

// Rule is a rule with its number.
type Rule struct {
	ID  policytypes.RuleID
	Ref *policytypes.RuleRef // nil: not known
}

// L7 is a request together with its response. Exactly one of HTTP, DNS and TLS is set.
type L7 struct {
	HTTP    *HTTP
	DNS     *DNS
	TLS     *TLS
	Reason  string // why the proxy refused it, or why it got no answer
	Latency time.Duration
	Audit   bool // it was denied, but let through
}

// HTTP is an HTTP request. It holds no user name, password or header.
type HTTP struct {
	Method, Host, Path string // Path has the query string only with the setting l7-query
	Protocol           string // such as HTTP/1.1
	Status             int    // 0: there was no response
}

// URL prints http://host/path.
func (h *HTTP) URL() string { return "http://" + h.Host + h.Path }

// TLS is the ClientHello of a connection.
type TLS struct {
	ServerName string // empty: there was none
	ECH        bool   // it is encrypted, or pretends to be; ServerName is the outer name
}

// String prints "example.com", "example.com (ECH)" or "(no name)".
func (t *TLS) String() string {
	switch {
	case t.ServerName == "":
		return "(no name)"
	case t.ECH:
		return t.ServerName + " (ECH)"
	}
	return t.ServerName
}

// DNS is a DNS query.
type DNS struct {
	Query string // without the final dot
	Type  string // such as AAAA
	RCode int    // -1: there was no answer
	Addrs []netip.Addr
	TTL   uint32 // seconds
}

// AgentKind is the kind of a change of the agent's state.
type AgentKind string

// The kinds of changes.
const (
	AgentStarted    AgentKind = "agent-started"
	PolicyUpdated   AgentKind = "policy-updated"
	PolicyDeleted   AgentKind = "policy-deleted"
	EndpointCreated AgentKind = "endpoint-created" // or restored
	EndpointBuilt   AgentKind = "endpoint-built"   // for the first time, or with new labels
	EndpointFailed  AgentKind = "endpoint-failed"
	EndpointDeleted AgentKind = "endpoint-deleted"
)

// Agent is a change of the agent's state.
type Agent struct {
	Kind     AgentKind
	Endpoint *End                 // for changes of endpoints
	Error    string               // for EndpointFailed
	Policy   policytypes.Resource // for changes of policies, like the next two fields
	Revision uint64
	Rules    int
}
