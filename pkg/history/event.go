package history

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/mesh"
	"github.com/weirnet/weir/pkg/policy/allowall"
	"github.com/weirnet/weir/pkg/types"
)

var (
	releaseKeys  = labels.ReleaseKeys()
	releaseWords = []string{"version", "revision", "hash", "checksum", "commit", "sha", "timestamp", "runid", "run-id", "buildid", "build-id"}

	policyReasons = []drop.Reason{drop.Policy, drop.PolicyDeny, drop.IdentityUnknown}
)

// IsReleaseKey reports whether a label changes with a release, a run or a replica. It does not know the names of Jobs.
func IsReleaseKey(key string) bool {
	endsWith := func(word string) bool {
		i := len(key) - len(word)
		return i > 0 && strings.Contains("/._-", key[i-1:i]) && strings.EqualFold(key[i:], word)
	}
	return slices.Contains(releaseKeys, key) || (slices.ContainsFunc(releaseWords, endsWith) && !IsDerivedKey(key))
}

// IsJobKey reports whether a label has the name of a Job.
func IsJobKey(key string) bool { return key == "job-name" || key == "batch.kubernetes.io/job-name" }

// IsDerivedKey reports whether Weir adds a label to a pod, from its namespace, service account or cluster.
func IsDerivedKey(key string) bool {
	return key == labels.KeyPodNamespace || strings.HasPrefix(key, "io.cilium.k8s")
}

// EndOf returns the end of an event's peer. It keeps a label that changes only if selected holds for its key.
func EndOf(p *gen.EventPeer, seen time.Time, selected func(key string) bool) *End {
	e := &End{Workload: Owner(p.Workload, seen), Anonymous: identity.NumericIdentity(p.PrefixIdentity).IsForwarded()}
	e.Forwarded = p.Forwarded || e.Anonymous

	outside := false
	for _, l := range p.Labels {
		source, rest, _ := strings.Cut(l, ":")
		key, _, _ := strings.Cut(rest, "=")
		changes := IsReleaseKey(key) || (IsJobKey(key) && strings.HasPrefix(e.Workload, "CronJob/"))
		switch {
		case source == labels.SourceCIDR: // it depends on the policies of the day
		case source == labels.SourceK8s && changes && !selected(key):
			e.Omitted = append(e.Omitted, key)
		default:
			outside = outside || strings.HasPrefix(l, "reserved:world")
			e.Labels = append(e.Labels, l)
		}
	}
	slices.Sort(e.Labels)
	slices.Sort(e.Omitted)

	// A pod can look up any text, but in an end an asterisk makes a pattern.
	names := slices.DeleteFunc(slices.Clone(p.Names), func(name string) bool { return strings.Contains(name, "*") })
	if addr, err := netip.ParseAddr(p.IP); outside && len(names) > 0 {
		slices.Sort(names)
		e.Names = slices.Compact(names)
	} else if outside && !e.Forwarded && err == nil {
		e.Prefix = netip.PrefixFrom(addr, addr.BitLen())
	}
	return e
}

// IsOfPolicy reports whether events with a reason can have rows.
func IsOfPolicy(r drop.Reason) bool { return r == drop.Forwarded || slices.Contains(policyReasons, r) }

// OutcomeOf returns the outcome of an event. What only the emergency switch has allowed counts as denied, because
// the user's policies deny it.
func OutcomeOf(e *gen.Event) string {
	switch {
	case e.Type == gen.EventAudit || e.Outcome == string(gen.EventAudit):
		return Audited
	case e.Verdict != gen.VerdictAllow || allowall.IsRuleText(e.Rule.Text):
		return Denied
	}
	return Allowed
}

// RowOf returns the row of a verdict or a request; false for other events. See EndOf for selected.
func RowOf(e *gen.Event, selected func(key string) bool) (Row, bool) {
	protocol, errProtocol := types.ParseProto(e.Proto)
	from, errFrom := netip.ParseAddr(e.Source.IP)
	to, errTo := netip.ParseAddr(e.Destination.IP)
	if cmp.Or(errProtocol, errFrom, errTo) != nil {
		return Row{}, false
	}

	byPolicy := e.Reason == "" || slices.ContainsFunc(policyReasons, func(r drop.Reason) bool { return r.String() == e.Reason })
	lacksPort := protocol.HasPorts() && e.Destination.Port == 0
	if !byPolicy || e.Type == gen.EventEnd || lacksPort {
		return Row{}, false
	}

	fromPod, toPod := mesh.PodsOfEvent(e)
	r := Row{
		Key: Key{
			From:     EndOf(&e.Source, e.Time, selected),
			To:       EndOf(&e.Destination, e.Time, selected),
			IPv6:     to.Is6(),
			Protocol: protocol,
			Port:     e.Destination.Port,
			Ingress:  e.Direction == gen.DirectionIngress,
			Outcome:  OutcomeOf(e),
		},
		First:      e.Time,
		Last:       e.Time,
		Days:       1,
		ViaService: e.ViaService || (e.Destination.Service != "" && !AsksDNSCache(e)),
		Presumed:   e.Presumed,
		Example: Example{
			FromAddr: from,
			ToAddr:   to,
			FromPod:  fromPod,
			ToPod:    toPod,
			Service:  e.Destination.Service,
			Rule:     e.Rule.Text,
		},
	}

	if protocol.IsICMP() {
		r.Port = uint16(e.IcmpType)
	}

	switch q := e.L7; {
	case q.Protocol == "TLS":
		r.Request = Request{Protocol: "TLS", Name: q.ServerName, ECH: q.Ech}
	case q.Method != "":
		path, _, _ := strings.Cut(q.Path, "?")
		r.Request = Request{Protocol: "HTTP", Method: q.Method, Name: q.Host, Path: path, Upgraded: q.Status == 101}
	case q.Query != "":
		r.Request = Request{Protocol: "DNS", Name: q.Query}
	}
	return r, true
}

// Event returns the example of a row as an event without a source port. It is not widened.
func (r *Row) Event() gen.Event {
	x := r.Example
	e := gen.Event{
		Time:        r.Last,
		Type:        gen.EventVerdict,
		Verdict:     gen.VerdictAllow,
		Outcome:     "forwarded",
		Direction:   gen.DirectionEgress,
		Proto:       r.Protocol.String(),
		Source:      r.From.Peer(x.FromAddr, x.FromPod),
		Destination: r.To.Peer(x.ToAddr, x.ToPod),
		ViaService:  r.ViaService,
		Presumed:    r.Presumed,
		Rule:        gen.Rule{Text: x.Rule},
	}
	e.Destination.Service = x.Service

	if r.Protocol.IsICMP() {
		e.IcmpType = uint8(r.Port)
	} else {
		e.Destination.Port = r.Port
	}
	if r.Ingress {
		e.Direction = gen.DirectionIngress
	}

	switch r.Outcome {
	case Audited:
		e.Type, e.Outcome = gen.EventAudit, "audit"
		e.Verdict, e.Reason = gen.VerdictDeny, drop.Policy.String()
	case Denied:
		e.Type, e.Outcome = gen.EventDrop, "dropped"
		e.Verdict, e.Reason = gen.VerdictDeny, drop.Policy.String()
	}

	q := r.Request
	e.L7.Protocol = q.Protocol
	switch q.Protocol {
	case "TLS":
		e.Type = gen.EventL7
		e.L7.ServerName = q.Name
		e.L7.Ech = q.ECH
	case "DNS":
		e.Type = gen.EventL7
		e.L7.Query = q.Name
	case "HTTP":
		e.Type = gen.EventL7
		e.L7.Method = q.Method
		e.L7.Host = q.Name
		e.L7.Path = q.Path
		if q.Upgraded {
			e.L7.Status = 101
		}
	}
	return e
}

// Peer returns the end as that of an event.
func (e *End) Peer(addr netip.Addr, pod string) gen.EventPeer {
	p := gen.EventPeer{
		IP:        addr.String(),
		Pod:       pod,
		Labels:    e.Labels,
		Workload:  e.Workload,
		Names:     e.Names,
		Forwarded: e.Forwarded && !e.Anonymous,
	}
	if e.Anonymous {
		p.PrefixIdentity = uint32(identity.ForwardedOf(addr))
	}
	return p
}
