package cmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/layout"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/policy/explain"
)

// withLast adds --last to weir why.
func (a *app) withLast(c *cobra.Command, o *whyOptions) *cobra.Command {
	last := c.Flags().String("last", "", "instead of SRC and DST, explain the newest flow of the buffer with this `VERDICT`: DENIED or ALLOWED")
	check, run := c.Args, c.RunE
	c.Args = func(c *cobra.Command, args []string) error {
		switch {
		case *last == "":
			return check(c, args)
		case len(args) > 0:
			return usageError{"--last takes no SRC and DST; weir observe finds the flows of a pod"}
		}
		return nil
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if *last == "" {
			return run(c, args)
		}
		e, err := a.lastFlow(c, &o.live, strings.ToLower(*last))
		if err != nil {
			return err
		}
		if a.format != "json" {
			fmt.Fprintf(a.out, "%s\n\nWith the policies that are in force now:\n", layout.Wrap(flowLine(e, false), a.width))
			if e.L7.Method != "" && e.Verdict == gen.VerdictAllow {
				_ = a.stdout().print("(a flow lacks the headers and the query, by which a rule may have allowed it; --header adds one)")
			}
		}
		port := e.Destination.Port
		if isICMP(e.Proto) {
			port = uint16(e.IcmpType)
		}
		if e.L7.Protocol == "TLS" {
			e.L7.ServerName = cmp.Or(e.L7.ServerName, explain.NoServerName)
		}
		for flag, value := range map[string]string{"http": explain.HTTPRequest(e.L7), "host": e.L7.Host, "dns": e.L7.Query,
			"server-name": e.L7.ServerName, "ech": fmt.Sprint(e.L7.Ech)} {
			if err := c.Flags().Set(flag, printable(value)); err != nil {
				return err
			}
		}
		text, err := json.Marshal(e)
		if err != nil {
			return err
		}
		o.request.Flow, o.node = string(text), e.Node[strings.LastIndex(e.Node, "/")+1:]
		// Pods go by name, because another one may have the address by now.
		return run(c, []string{cmp.Or(e.Source.Pod, e.Source.IP), fmt.Sprintf("[%s]:%d/%s", cmp.Or(e.Destination.Pod, e.Destination.IP), port, e.Proto)})
	}
	return c
}

// lastFlow returns the newest flow that a policy has "denied" or "allowed".
func (a *app) lastFlow(c *cobra.Command, live *liveCluster, verdict string) (gen.Event, error) {
	f, known := map[string]flow.Filter{
		"allowed": {"type": {"verdict", "l7"}, "verdict": {"allow"}},
		"denied": {"type": {"drop", "audit", "l7"}, "drop_reason_desc": {
			drop.Policy.String(), drop.PolicyDeny.String(), drop.IdentityUnknown.String(), drop.PrefixClosed.String()}},
	}[verdict]
	if !known {
		return gen.Event{}, usageError{fmt.Sprintf("--last %q is not known; give DENIED or ALLOWED", verdict)}
	}
	events, _, err := a.bufferedFlows(c.Context(), live, flowQuery{allow: []flow.Filter{f}, last: 1})
	if len(events) == 0 {
		return gen.Event{}, cmp.Or(err, fmt.Errorf("the buffer has no flow that a policy has %s; weir observe --type drop shows drops for other reasons", verdict))
	}
	return events[0], err
}
