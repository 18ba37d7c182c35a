package wire

import (
	"net/netip"
	"time"

	"github.com/weirnet/weir/pkg/policy/types"
)

// Verdict is the fate of a request.
type Verdict string

// The verdicts.
const (
	Forwarded Verdict = "forwarded"
	Denied    Verdict = "denied"
	Audit     Verdict = "audit" // no rule allows it, but the endpoint is in audit mode
	Error     Verdict = "error" // refused before the rules were asked; see Access.Reason
)

// Access records one request together with its answer, for one direction. A request that
// meets rules at both ends has two records, egress first.
type Access struct {
	Time                time.Time      `json:"time"`   // of the request
	Source              netip.AddrPort `json:"source"` // the client
	Destination         netip.AddrPort `json:"destination"`
	UDP                 bool           `json:"udp,omitempty"`
	SourceIdentity      uint32         `json:"sourceIdentity"`
	DestinationIdentity uint32         `json:"destinationIdentity"`
	Endpoint            uint16         `json:"endpoint"` // whose policy decided
	Ingress             bool           `json:"ingress,omitempty"`
	// Rule allowed the request. For other verdicts it is the first rule that was tried.
	Rule    types.RuleID `json:"rule,omitempty"`
	Verdict Verdict      `json:"verdict"`
	// Reason explains an Error or a denial, or why a forwarded request got no answer.
	Reason  string        `json:"reason,omitempty"`
	Latency time.Duration `json:"latency,omitempty"` // until the head of the answer
	HTTP    *HTTP         `json:"http,omitempty"`    // exactly one of HTTP, DNS and TLS is set
	DNS     *DNS          `json:"dns,omitempty"`
	TLS     *TLS          `json:"tls,omitempty"`
}

// TLS describes the ClientHello of a connection. It is empty if there was none.
type TLS struct {
	ServerName string `json:"serverName,omitempty"` // lower case, at most 253 bytes
	ECH        bool   `json:"ech,omitempty"`        // it is encrypted, or pretends to be
}

// HTTP describes a request and its answer. Only Status is set if the request was unreadable.
type HTTP struct {
	Protocol string `json:"protocol,omitempty"` // "HTTP/1.1", "HTTP/2.0"
	Method   string `json:"method,omitempty"`
	Host     string `json:"host,omitempty"`
	Path     string `json:"path,omitempty"` // as sent, at most 1,024 bytes; has the query only with Policy.LogQuery
	Status   int    `json:"status"`
	// Mismatches names the headers for which a mismatch action ran.
	Mismatches []string `json:"mismatches,omitempty"`
}

// DNS describes a query and its answer.
type DNS struct {
	Name   string       `json:"name"`  // lower case, no dot at the end
	Type   string       `json:"type"`  // "A", "AAAA", "TYPE999"
	RCode  int          `json:"rcode"` // -1: no answer
	CNAMEs []string     `json:"cnames,omitempty"`
	Addrs  []netip.Addr `json:"addrs,omitempty"` // at most 64
	TTL    uint32       `json:"ttl,omitempty"`   // seconds
	// Held is the time for which the answer waited for the kernel's map.
	Held time.Duration `json:"held,omitempty"`
}
