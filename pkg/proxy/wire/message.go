package wire

import (
	"net/netip"
	"time"

	"github.com/weirnet/weir/pkg/policy/types"
)

// Protocol is the version of the messages.
const Protocol = 1

// Message has one field set, besides ID.
type Message struct {
	// ID is chosen by the sender of a request and repeated in the reply.
	ID uint64 `json:"id,omitempty"`

	// From the agent.
	Policy    *Policy `json:"policy,omitempty"`    // the reply has Ack
	ListNames bool    `json:"listNames,omitempty"` // the reply has Names, which may be empty
	SendLog   bool    `json:"sendLog,omitempty"`   // the reply is empty, and comes after the queued access records

	// From the agent, about the answers of DNS servers.
	ListResolvers bool            `json:"listResolvers,omitempty"` // the reply has Resolvers
	Trust         *Trust          `json:"trust,omitempty"`         // the reply has Ack
	ListExpired   bool            `json:"listExpired,omitempty"`   // the reply has Names
	Clean         types.NameMatch `json:"clean,omitempty"`         // the reply has Ack and Cleaned

	// From the proxy.
	Hello  *Hello   `json:"hello,omitempty"`
	Ack    *Ack     `json:"ack,omitempty"`
	Names  []Name   `json:"names,omitempty"`
	Log    []Access `json:"log,omitempty"`
	Status *Status  `json:"status,omitempty"` // at most once a second, when it has changed
	// Want asks for a Policy that has a NameSet with exactly these selectors.
	Want []types.NameMatch `json:"want,omitempty"`

	WantTrust bool       `json:"wantTrust,omitempty"` // asks for ListResolvers and Trust
	Resolvers []Resolver `json:"resolvers,omitempty"`
	Cleaned   int        `json:"cleaned,omitempty"` // addresses

	// Between two proxies.
	HandOver bool    `json:"handOver,omitempty"` // a new proxy asks for the sockets
	Learn    *Answer `json:"learn,omitempty"`    // from a draining proxy; the reply is empty
	Tunnel   bool    `json:"tunnel,omitempty"`   // offers one; it follows if the reply has Tunnel too
	Cut      int     `json:"cut,omitempty"`      // tunnels and requests that the end of a drain has closed
}

// Hello tells that the proxy accepts traffic.
type Hello struct {
	Protocol int    `json:"protocol"`
	PID      int    `json:"pid"` // in the proxy's own pid namespace
	Version  string `json:"version"`
	Build    string `json:"build,omitempty"` // the value of --build
}

// Policy is the whole configuration of the proxy. It replaces the one before.
type Policy struct {
	Revision uint64                        `json:"revision"` // only repeated in the Ack
	Sets     map[types.L7SetID]types.L7Set `json:"sets,omitempty"`
	NameSets []types.NameSet               `json:"nameSets,omitempty"`
	DNS      DNSConfig                     `json:"dns"`
	// LogQuery keeps the query string in the path of an Access.
	LogQuery bool `json:"logQuery,omitempty"`
	// PerPod says, in a stored policy, that the answers are stored for each pod.
	PerPod bool `json:"perPod,omitempty"`
}

// DNSConfig holds the agent's settings for DNS.
type DNSConfig struct {
	// Servers may teach names even if the rule lets the pod choose any server.
	Servers []netip.Addr `json:"servers,omitempty"`
	// Namespaces, if there are any, limit the other servers that may teach to nodes and to pods of these namespaces.
	Namespaces []string `json:"namespaces,omitempty"`
	// MinTTL is the least time for which a learned address is usable. 0 means 5 minutes.
	MinTTL time.Duration `json:"minTTL,omitempty"`
	// KeepLatest keeps the addresses of a pod's latest answer for a name until it asks again.
	KeepLatest bool `json:"keepLatest,omitempty"`
	// NameError answers a forbidden query with NXDOMAIN instead of REFUSED.
	NameError bool `json:"nameError,omitempty"`
}

// Ack says that a Policy is in force. With an Error it says that the former one stays.
type Ack struct {
	Revision uint64       `json:"revision"`
	Error    string       `json:"error,omitempty"`
	Rule     types.RuleID `json:"rule,omitempty"` // the cause of Error, or 0
}

// Status holds the proxy's gauges, and its problems since it started.
type Status struct {
	Connections int `json:"connections"` // open TCP connections of clients
	Addresses   int `json:"addresses"`   // in weir_podnames
	// AcceptsAtOnce says why the proxy cannot wait for a server before it accepts a connection.
	AcceptsAtOnce string `json:"acceptsAtOnce,omitempty"`
	// Problems counts events by Problem.
	Problems map[Problem]uint64 `json:"problems,omitempty"`
	// Reported is the part of Problems that the proxy has sent on earlier connections.
	Reported map[Problem]uint64 `json:"reported,omitempty"`
}

// Problem is a kind of event that an operator should know of.
type Problem string

// The problems.
const (
	LogLost        Problem = "log-lost"        // an access record found the queue full
	OutOfMemory    Problem = "out-of-memory"   // an HTTP connection was closed at the memory limit
	DrainCut       Problem = "drain-cut"       // a tunnel or request outlasted the drain of a former proxy
	UnknownFlow    Problem = "unknown-flow"    // the kernel had evicted the row of a flow
	UnknownSet     Problem = "unknown-set"     // a flow named a set that the Policy lacks
	DNSMalformed   Problem = "dns-malformed"   // a message could not be parsed
	NamesLate      Problem = "names-late"      // an answer left before the kernel knew its addresses
	NamesFull      Problem = "names-full"      // an address was not learned, or was given up, because of a limit
	NamesExpired   Problem = "names-expired"   // an address left weir_podnames; this is normal
	NamesUntrusted Problem = "names-untrusted" // a selected name came from a server that may not teach
	StateUnsaved   Problem = "state-unsaved"   // a state file could not be written
)

// Name is one address of one name in the proxy's table.
type Name struct {
	Name     string        `json:"name"` // lower case, no dot at the end
	Addr     netip.Addr    `json:"addr"`
	Identity uint32        `json:"identity,omitempty"` // of Addr in weir_podnames; 0: not there
	TTL      time.Duration `json:"ttl"`                // as the server gave it
	Seen     time.Time     `json:"seen"`
	Expires  time.Time     `json:"expires"`
	Kept     bool          `json:"kept,omitempty"` // Expires moves on until the pod asks again

	// Both are unknown for an answer that counts for all pods.
	Server netip.AddrPort `json:"server,omitzero"`
	Client string         `json:"client,omitempty"` // the pod that asked: namespace/name
}

// Answer is the part of a DNS answer that teaches addresses.
type Answer struct {
	Names []string     `json:"names"` // the question, then the targets of its CNAME chain
	Addrs []netip.Addr `json:"addrs"`
	TTL   uint32       `json:"ttl"` // seconds; the least of the records

	Endpoint       uint16         `json:"endpoint,omitempty"` // that asked; 0: not known
	Server         netip.AddrPort `json:"server,omitzero"`
	ServerIdentity uint32         `json:"serverIdentity,omitempty"`
}
