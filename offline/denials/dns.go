package denials

import (
	"errors"
	"reflect"
	"slices"

	"k8s.io/apimachinery/pkg/runtime"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/proposal"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy"
	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
)

const dnsPort = 53

func isDNS(c *traffic.Connection) bool {
	return c.Port == dnsPort && c.LastPort == 0 && (c.Protocol == wtypes.ProtoUDP || c.Protocol == wtypes.ProtoTCP)
}

func (p *planner) findClusterDNS() []inventory.NameServer {
	var passed []*history.Row
	for _, c := range p.all {
		if isDNS(c) && c.Passed() {
			passed = append(passed, &c.Row)
		}
	}
	return inventory.FindNameServers(passed, p.Cluster)
}

// asksClusterDNS reports whether a call is a query to a link-local name server of the record.
func (p *planner) asksClusterDNS(d denial) bool {
	return isDNS(d.Connection) && slices.ContainsFunc(p.clusterDNS, func(s inventory.NameServer) bool { return s.Addr == d.Example.ToAddr })
}

// withBothDNSProtocols adds the other protocol of each connection to a name server. Clients use TCP only for large answers.
func withBothDNSProtocols(all []*traffic.Connection) []*traffic.Connection {
	present := map[history.Key]bool{}
	for _, c := range all {
		present[c.Key] = true
	}

	for _, c := range all {
		if !isDNS(c) || c.Request.Protocol != "" {
			continue
		}

		other := *c
		other.Protocol = wtypes.ProtoTCP
		if c.Protocol == wtypes.ProtoTCP {
			other.Protocol = wtypes.ProtoUDP
		}
		if !present[other.Key] {
			all = append(all, &other)
		}
	}
	return all
}

// byName returns a connection for each name of an outside host, because the next lookup may be for any of them.
func byName(connections []*traffic.Connection) []*traffic.Connection {
	var ends history.Set
	var rows []*history.Row
	for _, c := range connections {
		for _, to := range endsByName(c.To) {
			for direction, outcome := range c.Outcomes {
				if outcome == "" {
					continue
				}

				row := c.Row
				row.To = ends.Intern(to)
				row.Ingress = types.Direction(direction) == types.Ingress
				row.Outcome = outcome
				rows = append(rows, &row)
			}
		}
	}
	return traffic.Join(rows)
}

func endsByName(e *history.End) (ends []*history.End) {
	if len(e.Names) <= 1 {
		return []*history.End{e}
	}

	for _, name := range e.Names {
		single := *e
		single.Names = []string{name}
		ends = append(ends, &single)
	}
	return ends
}

// withoutSearchedNames drops the queries that a resolver has made from its search list, if the client has asked for
// the name itself or may do so.
func (p *planner) withoutSearchedNames(all []denial) []denial {
	queries := history.Queries(p.Record.Rows())
	isNamespace := func(name string) bool { return !p.Cluster.LacksNamespace(name) }

	return slices.DeleteFunc(slices.Clone(all), func(d denial) bool {
		return slices.ContainsFunc(d.SearchedNames(isNamespace), func(name string) bool {
			isAllowed := d.verdict.From.Policy != nil && d.verdict.From.Policy.Egress.AllowsLookup(name)
			return isAllowed || queries[history.Query{Client: d.Client(), Name: name}]
		})
	})
}

// lookupRules returns the DNS rules without which toFQDNs would open no address for the client.
func (p *planner) lookupRules(d denial) (all []Addition, err error) {
	names := proposal.Lookups(allowedLookups(d.verdict.From.Policy), d.To.Names...)
	if names == nil {
		return nil, nil
	}

	client := d.Client()
	var lookups []*traffic.Connection
	for _, c := range p.all {
		if !isDNS(c) || c.Client() != client || c.Widened() {
			continue
		}
		if c.Request.Protocol == "DNS" && !p.Complete { // the client has a DNS rule that is not known here
			return nil, nil
		}

		plain := *c
		plain.Request = history.Request{}
		lookups = append(lookups, &plain)
	}

	servers, err := p.nameServers(lookups)
	if err != nil {
		return nil, err
	}

	allowed := map[string]any{"matchName": names[0]}
	if types.NameMatch(names[0]).IsPattern() {
		allowed = map[string]any{"matchPattern": names[0]}
	}

	for _, server := range withBothDNSProtocols(servers) {
		additions, err := p.rulesFor(&server.Row, types.Egress)
		if err != nil {
			return nil, err
		}
		for _, a := range additions {
			a.plain = nil
			a.Comment = proposal.LookupComment
			holderOfPorts(a.cilium)["rules"] = map[string]any{"dns": []any{allowed}}
			all = append(all, a)
		}
	}
	return all, nil
}

func allowedLookups(client *policy.SelectorPolicy) (names []types.NameMatch) {
	for _, r := range client.Egress.Rules {
		if r.L7 != nil {
			names = append(names, r.L7.DNS...)
		}
	}
	return names
}

// nameServers returns the lookups that the client may make, or has tried of late.
func (p *planner) nameServers(lookups []*traffic.Connection) (servers []*traffic.Connection, err error) {
	judged, err := p.judge(lookups, p.Policies)
	for _, d := range judged {
		if d.verdict.Unjudged != nil || d.verdict.Egress == nil {
			continue
		}

		mayAsk := d.Passed() && d.verdict.Egress.Verdict == types.Allow
		if mayAsk || (!d.Last.Before(p.plan.Since) && p.obstacle(d, d.verdict.Egress) == nil) {
			servers = append(servers, d.Connection)
		}
	}

	if err == nil && len(servers) == 0 {
		err = errors.New("toFQDNs needs a DNS rule, but the record has no name server of the client; restart it, and suggest again")
	}
	return servers, err
}

// withoutPlainLookups drops a rule for a name server if another one allows every query to it.
// A NetworkPolicy keeps its rule, because another engine does not read the other one.
func withoutPlainLookups(additions []Addition) []Addition {
	everyQuery := map[string]any{"dns": []any{map[string]any{"matchPattern": string(types.AnyName)}}}

	return slices.DeleteFunc(slices.Clone(additions), func(a Addition) bool {
		if a.Target.IsNetworkPolicy || a.hasRequests() || holderOfPorts(a.cilium) == nil {
			return false
		}
		proxied := runtime.DeepCopyJSON(a.cilium)
		holderOfPorts(proxied)["rules"] = everyQuery
		return slices.ContainsFunc(additions, func(o Addition) bool { return o.hasRequests() && reflect.DeepEqual(o.cilium, proxied) })
	})
}
