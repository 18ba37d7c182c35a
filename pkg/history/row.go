package history

import (
	"cmp"
	"math/bits"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/types"
)

// End stands for all replicas and releases of a workload, or for a node or outside host. Nobody changes it.
type End struct {
	Labels   []string `json:"labels"`             // of its identity, sorted
	Omitted  []string `json:"omitted,omitempty"`  // keys of the labels that were left out because they change
	Workload string   `json:"workload,omitempty"` // Kind/name, with the CronJob in place of its Job

	// An outside end has either of these, unless it is Forwarded.
	Names  []string     `json:"names,omitempty"` // that the pod looked up, sorted; if widened, a pattern of toFQDNs
	Prefix netip.Prefix `json:"prefix,omitzero"` // one address, unless it was widened

	Forwarded bool `json:"forwarded,omitempty"` // outside clients behind an address of a node
	Anonymous bool `json:"anonymous,omitzero"`  // with Forwarded: Weir has given them an address that no block matches
}

// Namespace is empty unless the end is a pod.
func (e *End) Namespace() string {
	for _, l := range e.Labels {
		if name, ok := strings.CutPrefix(l, "k8s:io.kubernetes.pod.namespace="); ok {
			return name
		}
	}
	return ""
}

// IsOutside reports whether the end has an address or a name outside the cluster.
func (e *End) IsOutside() bool { return e.Prefix.IsValid() || len(e.Names) > 0 }

// HasPattern reports whether widening has made the name of the end. In the rows of 0.4.0, other asterisks are a pod's own text.
func (e *End) HasPattern() bool {
	if len(e.Names) != 1 {
		return false
	}
	domain, isDeep := strings.CutPrefix(e.Names[0], "**.")
	return e.Names[0] == "*" || (isDeep && !strings.Contains(domain, "*"))
}

// The outcomes of a connection at one of its ends.
const (
	Allowed = "allowed"
	Audited = "audited" // denied, but let through
	Denied  = "denied"
)

// Key is all that a policy can see of a connection or a request, with one end's verdict.
type Key struct {
	From     *End        `json:"from,omitzero"`
	To       *End        `json:"to,omitzero"`
	IPv6     bool        `json:"ipv6,omitzero"`
	Protocol types.Proto `json:"protocol"`
	Port     uint16      `json:"port"`              // of ICMP the type
	LastPort uint16      `json:"lastPort,omitzero"` // of a widened range
	Ingress  bool        `json:"ingress,omitzero"`  // the verdict is that of To
	Outcome  string      `json:"outcome"`
	Request  Request     `json:"request,omitzero"`
}

// Request is zero for a plain connection.
type Request struct {
	Protocol string `json:"protocol"` // HTTP, DNS or TLS
	Method   string `json:"method,omitempty"`
	Name     string `json:"name,omitempty"` // the host, the query or the server name
	Path     string `json:"path,omitempty"` // without the query
	ECH      bool   `json:"ech,omitzero"`
	Upgraded bool   `json:"upgraded,omitzero"` // the answer had the status 101
	// Widened says that Path is only a prefix, that Name of DNS and TLS is a pattern, and that an empty field stands for any value.
	Widened bool `json:"widened,omitzero"`
}

// Row is a Key with the times at which it was seen.
type Row struct {
	Key
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
	Days  uint64    `json:"days,string"` // bit i: seen i UTC days before Last

	ViaService bool `json:"viaService,omitzero"` // at least once
	Presumed   bool `json:"presumed,omitzero"`   // at least once, kube-proxy may have chosen another backend
	// Open is set only in an answer, for a connection that is open at that moment. OpenDirect says that one passes no proxy
	// and has no name from it.
	Open       bool `json:"open,omitzero"`
	OpenDirect bool `json:"openDirect,omitzero"`

	// Review is set only in an answer to a request for it. On a row that is not denied, it is about the other end.
	Review Review `json:"review,omitempty"`

	Example Example `json:"example"`
}

// Example describes the newest connection of a row, except that a call to another replica may outlast one to the pod itself.
type Example struct {
	FromAddr netip.Addr `json:"fromAddr"`
	ToAddr   netip.Addr `json:"toAddr"`
	FromPod  string     `json:"fromPod,omitempty"` // namespace/name, and @cluster for that of a peer
	ToPod    string     `json:"toPod,omitempty"`
	Service  string     `json:"service,omitempty"`
	Rule     string     `json:"rule,omitempty"`
}

func (e Example) compare(o Example) int {
	return cmp.Or(e.FromAddr.Compare(o.FromAddr), e.ToAddr.Compare(o.ToAddr),
		slices.Compare([]string{e.FromPod, e.ToPod, e.Service, e.Rule}, []string{o.FromPod, o.ToPod, o.Service, o.Rule}))
}

// Day numbers the UTC days.
func Day(t time.Time) int64 { return t.Unix() / 86400 }

// Merge adds the sightings of another row, whatever its key is.
func (r *Row) Merge(o *Row) {
	later := o.Last.Round(0).Compare(r.Last)
	isNewer := later > 0 || (later == 0 && o.Example.compare(r.Example) > 0)
	if (isNewer && !o.wouldHide(r)) || r.wouldHide(o) {
		r.Example = o.Example
	}
	if isNewer {
		r.Days <<= Day(o.Last) - Day(r.Last)
		r.Last = o.Last
	}
	r.Days |= o.Days << (Day(r.Last) - Day(o.Last))

	if r.First.IsZero() || (!o.First.IsZero() && o.First.Before(r.First)) {
		r.First = o.First
	}

	r.ViaService = r.ViaService || o.ViaService
	r.Presumed = r.Presumed || o.Presumed
	r.Open = r.Open || o.Open
	r.OpenDirect = r.OpenDirect || o.OpenDirect
	r.Review = r.Review.Merge(o.Review)
}

// wouldHide reports whether the example is a pod's call to itself, and that of the other row a presumed call to another replica.
// If kube-proxy masquerades the client, that example is the only trace of a call that policies can deny.
func (r *Row) wouldHide(o *Row) bool {
	return r.Example.FromAddr == r.Example.ToAddr && o.Presumed && o.Example.FromAddr != o.Example.ToAddr
}

// DaysSince counts the days on which the row was seen, from that of a time on.
func (r *Row) DaysSince(since time.Time) int {
	return bits.OnesCount64(r.Days & (1<<max(0, Day(r.Last)-Day(since)+1) - 1))
}

// Widened reports whether the key stands for more than was seen.
func (k Key) Widened() bool {
	wide := func(e *End) bool {
		isBlock := e.Prefix.IsValid() && !e.Prefix.IsSingleIP()
		return isBlock || e.HasPattern()
	}
	return k.LastPort != 0 || k.Request.Widened || wide(k.From) || wide(k.To)
}
