package cmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/pkg/client"
	"github.com/weirnet/weir/pkg/target"
)

func (a *app) why() *cobra.Command {
	var r client.Request
	return requestFlags(&r, &cobra.Command{Use: "why SRC DST:PORT[/PROTO]", Short: "say which rule allows or denies a connection",
		Long: "SRC and DST are a pod (NAMESPACE/NAME), an endpoint id, or an address; write an IPv6 address or CIDR with a port as\n" +
			"[ADDRESS]:PORT. A pod in the network of its node (hostNetwork) has the node's identity, so you get the answer for the node.\n" +
			"A node is node:NAME; this node is also just node. The agent judges only the ends on its own node; for the other end, ask the agent of that node.\n" +
			"DST may be a DNS name, which stands for the addresses that the DNS proxy has learned for it.\n" +
			"PORT is a number or the name of a port of the destination. PROTO is TCP if you leave it out. A ping is DST/ICMP; another\n" +
			"type of ICMP is DST:TYPE/ICMP, where TYPE is a number or a name such as EchoReply.\n" +
			"Prints the verdict of each direction, the rule that decided with file and line, and the matching rules that it overrode.\n" +
			"Exit code 1 if the connection is denied, even if an endpoint in audit mode lets it pass; a line says so then.\n\n" + manyHelp,
		Example: "  weir why shop/frontend shop/api:http\n  weir why 203.0.113.7 shop/db:5432/TCP   # denied (exit 1)",
		Args:    exactArgs(2), RunE: func(c *cobra.Command, args []string) error { return a.runWhy(c, args, r) }})
}

func (a *app) runWhy(c *cobra.Command, args []string, r client.Request) error {
	q, err := parseWhy(args[0], args[1])
	if err != nil {
		return err
	}
	e, err := a.agent().WhyRequest(c.Context(), q.from, q.to, q.port, q.proto, r)
	if err != nil {
		return err
	}
	return a.showExplanations(c, e)
}

// whyQuestion is the command line taken apart; empty fields were not given.
type whyQuestion struct{ from, to, port, proto string }

// parseWhy takes DST:PORT[/PROTO] apart. A pod's name holds one slash itself.
func parseWhy(from, dst string) (whyQuestion, error) {
	q := whyQuestion{from: from}
	if target.HasBackends(dst) { // the agent reads the port of a Service
		q.to = dst
		return q, nil
	}
	rest := dst
	if inner, ok := strings.CutPrefix(dst, "["); ok {
		var closed bool
		if q.to, rest, closed = strings.Cut(inner, "]"); !closed {
			return q, usageError{fmt.Sprintf("%q has no closing bracket; write [ADDRESS]:PORT", dst)}
		}
	} else if colon := strings.LastIndex(dst, ":"); colon >= 0 && !namesNode(dst) {
		q.to, rest = dst[:colon], dst[colon:]
	} else if slash := strings.LastIndex(dst, "/"); slash >= 0 {
		q.to, rest = dst[:slash], dst[slash:]
	}
	if port, ok := strings.CutPrefix(rest, ":"); ok {
		q.port, q.proto, _ = strings.Cut(port, "/")
	} else if proto, ok := strings.CutPrefix(rest, "/"); ok && isICMP(proto) {
		q.proto = proto
	}
	if q.to == "" || q.port == "" && !isICMP(q.proto) {
		return q, usageError{fmt.Sprintf("%q is not DST:PORT, DST:PORT/PROTO or DST/ICMP", dst)}
	}
	return q, nil
}

// namesNode reports whether the only colon in dst is that of node:NAME/ICMP. Otherwise
// "node" may be the name of an end, as in node:80 and node:EchoReply/ICMP.
func namesNode(dst string) bool {
	rest, ok := strings.CutPrefix(dst, "node:")
	name, proto, _ := strings.Cut(rest, "/")
	return ok && isICMP(proto) && !strings.Contains(name, ":") && name == strings.ToLower(name) && strings.Trim(name, "0123456789") != ""
}

func isICMP(proto string) bool {
	return strings.EqualFold(proto, "icmp") || strings.EqualFold(proto, "icmpv6")
}
