package cmd

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/weirnet/weir/pkg/flow"
)

// flowConditions collects the conditions of a command line in their order.
type flowConditions struct {
	negate bool                   // --not came last
	wanted map[string]flow.Filter // by flag; here the fields of a filter are alternatives
	deny   []flow.Filter

	hubblePods []flow.Filter // those of wanted and deny that --from-pod and --to-pod have made
}

func (c *flowConditions) addFlags(fl *pflag.FlagSet) {
	defer groupFlags(fl, filterFlagGroup)()
	c.addHubbleFlags(fl)
	c.wanted, c.deny = map[string]flow.Filter{}, []flow.Filter{}
	fl.BoolFunc("not", "exclude the flows that match the next flag", func(string) error { c.negate = true; return nil })
	fl.FuncP("namespace", "n", "either end is in this `NAMESPACE`", func(v string) error { return c.add("namespace", flow.Filter{"namespace": {v}}) })
	for _, f := range [][3]string{
		{"label", "label", "either end matches this label `SELECTOR`"},
		{"ip", "ip", "either end has this `ADDRESS`, or is in this CIDR"},
		{"port", "port", "either end has this `PORT`"},
		{"proto", "protocol", "the flow has this `PROTOCOL`: tcp, udp, sctp, icmp, http, dns, tls or a number"},
		{"verdict", "verdict", "the flow has this `VERDICT` (allow or deny) or outcome (forwarded, redirected, dropped or audit)"},
		{"policy", "policy", "the policy `[KIND/][NAMESPACE/]NAME` decided, by a rule or by default deny"},
		{"rule", "rule", "the rule with this `NUMBER` decided"},
	} {
		fl.Func(f[0], f[2], func(v string) error { return c.add(f[0], flow.Filter{f[1]: {v}}) })
	}
	fl.Func("pod", "either end is a pod whose name begins with `[NAMESPACE/]NAME`; add @CLUSTER for a pod of a peer cluster", func(v string) error {
		return c.add("pod", flow.Filter{"pod": {inAnyNamespace(v)}})
	})
	fl.Func("from", "the source is this `END`: [NAMESPACE/]POD (or the start of its name), an address, a CIDR or world", func(v string) error {
		return c.add("from", endCondition("source_", v))
	})
	fl.Func("to", "the destination is this `END`: a pod, an address, a CIDR, world, svc:[NAMESPACE/]NAME or a DNS name", func(v string) error {
		return c.add("to", endCondition("destination_", v))
	})
	fl.Func("http-path", "the path of an HTTP request matches this `PATTERN`, in which * is any text", func(v string) error {
		return c.add("http-path", flow.Filter{"http_path": {flow.Glob(v)}})
	})
	fl.Func("server-name", "the server name of a TLS connection matches this `PATTERN`, in which * is any text", func(v string) error {
		return c.add("server-name", flow.Filter{"server_name": {"(?i)" + flow.Glob(v)}})
	})
	fl.Func("dns", "the name in a DNS query, or the DNS name of either end, matches this `PATTERN`", func(v string) error {
		return c.add("dns", flow.Filter{"fqdn": {v}, "dns_query": {"(?i)" + flow.Glob(strings.TrimSuffix(v, ".")+".")}})
	})
	fl.Func("filter", "any condition as `FIELD=VALUE`; see https://weirnet.github.io/weir/flows/#filters", func(v string) error {
		field, value, _ := strings.Cut(v, "=")
		return c.add(field, flow.Filter{field: {value}})
	})
}

// endCondition tells the kind of an end by its form.
func endCondition(side, end string) flow.Filter {
	first, _, slash := strings.Cut(end, "/")
	_, notAddress := netip.ParseAddr(first)
	switch service, isService := strings.CutPrefix(end, "svc:"); {
	case notAddress == nil:
		return flow.Filter{side + "ip": {end}}
	case isService:
		return flow.Filter{side + "service": {inAnyNamespace(service)}}
	case end == "world":
		return flow.Filter{side + "label": {"reserved:world", "reserved:world-ipv4", "reserved:world-ipv6"}}
	case !slash && strings.Contains(end, "."):
		return flow.Filter{side + "fqdn": {end}}
	}
	return flow.Filter{side + "pod": {inAnyNamespace(end)}}
}

// inAnyNamespace widens a name without a namespace, which a filter would look for only in "default".
func inAnyNamespace(name string) string {
	if name == "" || strings.Contains(name, "/") {
		return name
	}
	return "/" + name
}

// shownVerdicts has the values of --verdict for the words that flows and the page show.
var shownVerdicts = map[string]string{"allowed": "allow", "denied": "dropped", "audited": "audit"}

// add takes one flag, which matches if any of the fields does.
func (c *flowConditions) add(flag string, alternatives flow.Filter) error {
	for i, word := range alternatives["verdict"] {
		alternatives["verdict"][i] = cmp.Or(shownVerdicts[word], word)
	}
	for _, field := range slices.Sorted(maps.Keys(alternatives)) {
		if c.negate {
			c.deny = append(c.deny, flow.Filter{field: alternatives[field]})
			continue
		}
		if c.wanted[flag] == nil {
			c.wanted[flag] = flow.Filter{}
		}
		c.wanted[flag][field] = append(c.wanted[flag][field], alternatives[field]...)
	}
	c.negate = false
	_, err := flow.CompileFilters([]flow.Filter{alternatives}, nil)
	return err
}

// filters returns one filter for each combination of the flags' alternatives, and the
// exclusions.
func (c *flowConditions) filters() (allow, deny []flow.Filter, err error) {
	if c.negate {
		return nil, nil, usageError{"--not needs a condition after it, as in --not --port 53"}
	}
	c.qualifyHubblePods()
	if types := c.wanted["type"]; types != nil {
		types["type"] = append(types["type"], "lost")
	} else {
		c.deny = append(c.deny, flow.Filter{"type": {"agent"}})
	}
	allow = []flow.Filter{{}}
	for _, flag := range slices.Sorted(maps.Keys(c.wanted)) {
		var next []flow.Filter
		for _, field := range slices.Sorted(maps.Keys(c.wanted[flag])) {
			for _, f := range allow {
				if f[field] != nil {
					return nil, nil, usageError{"two different flags set the filter field " + field + "; use only one of them"}
				}
				f = maps.Clone(f)
				f[field] = c.wanted[flag][field]
				next = append(next, f)
			}
		}
		allow = next
	}
	return allow, c.deny, nil
}
