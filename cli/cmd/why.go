package cmd

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/whytext"
)

// whyOptions are the flags of weir why.
type whyOptions struct {
	request   client.Request
	namespace namespaceFlag
	live      liveCluster
	node      string // that saw the flow of --last

	peerContexts map[string]string // of the kubeconfig, by peer
}

func (a *app) why() *cobra.Command {
	var o whyOptions
	c := requestFlags(&o.request, &cobra.Command{Use: "why SRC DST:PORT[/PROTO]", Short: "say which rule allows or denies a connection",
		Long: "The answer has the verdict of each direction, the rule that decided with file and line, and the matching rules that it overrode.\n\n" +
			"SRC and DST are a pod (NAMESPACE/NAME), an endpoint id, or an address; write an IPv6 address or CIDR with a port as [ADDRESS]:PORT. " +
			"A node is node:NAME; this node is also just node. A pod with hostNetwork gets the answer for its node. " +
			"A workload is [NAMESPACE/][KIND/]NAME, as in deploy/web, shop/sts/db or web, and stands for its running pods. " +
			"A pod or application of another cluster of the mesh is NAMESPACE/NAME@CLUSTER; only --live can ask for its verdict.\n\n" +
			"A cluster IP, node port, host port or load balancer address stands for its backends, each with the source that it sees. " +
			"DST may be a DNS name, which stands for the addresses that the source or the DNS proxy has got for it.\n\n" + manyHelp + "\n\n" +
			"PORT is a number or the name of a port of the destination. PROTO is TCP if you leave it out. A ping is DST/ICMP; " +
			"another type of ICMP is DST:TYPE/ICMP, where TYPE is a number or a name such as EchoReply.\n\n" +
			"An agent judges an end on another node from its own copy of pods and policies, and says so; --live asks that node.\n\n" +
			"Exit code 1 if the connection is denied, even if audit mode lets it pass. " +
			"If no end denies, but the facts or the answer for one are missing, the verdict is \"unknown\" and the exit code is 2. " +
			"So it is if neither end is a pod, a node or a known frontend.",
		Example: "  weir why shop/frontend shop/api:http\n  weir why 203.0.113.7 shop/db:5432/TCP   # denied (exit 1)",
		Args:    exactArgs(2), RunE: func(c *cobra.Command, args []string) error { return a.runWhy(c, args, &o) }})
	c.Flags().VarP(&o.namespace, "namespace", "n", "namespace of pods, workloads and Services that are given without one (default for a cluster: that of the context)")
	c.Flags().StringToStringVar(&o.peerContexts, "peer-context", nil, "the context of the kubeconfig for a peer, given as `PEER=CONTEXT` (default: the peer's name)")
	return a.withLast(o.live.agentFlags(c), &o)
}

func (a *app) runWhy(c *cobra.Command, args []string, o *whyOptions) error {
	q, err := parseWhy(args[0], args[1])
	if err != nil {
		return err
	}
	q.from, q.to = inNamespace(q.from, string(o.namespace)), inNamespace(q.to, string(o.namespace))
	o.request.Wording = string(a.shownWording())

	var e gen.Explanation
	wanted, err := o.live.wanted()
	switch {
	case err != nil:
	case wanted:
		e, err = a.whyInCluster(c.Context(), q, o)
	default:
		e, err = a.agent().Why(c.Context(), q.from, q.to, q.port, q.proto, o.request)
	}
	if err != nil {
		return err
	}
	switch err := a.showExplanations(c, e); {
	case e.Verdict != whytext.Unknown || !errors.Is(err, errNo):
		return err
	case doubtOf(e) != "":
		return errors.New("the verdict is unknown: " + doubtOf(e))
	case wanted:
		return errors.New("an end was not judged, so the verdict is unknown; see weir status --live")
	}
	return errors.New("this agent lacks the facts for an end on another node, so the verdict is unknown; ask the agent there too, or both at once with weir why --live on a machine with a kubeconfig")
}

func doubtOf(e gen.Explanation) string {
	for _, part := range e.Parts {
		e.Doubt = cmp.Or(e.Doubt, part.Doubt)
	}
	return e.Doubt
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
