package cmd

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/util/spell"
)

func (a *app) egress() *cobra.Command {
	list := &cobra.Command{
		Use:   "list",
		Short: "list the gateways of egress policies, their addresses, and the dropped packets",
		Args:  exactArgs(0),
		Long: "Each line is one gateway of a CiliumEgressGatewayPolicy, as this node sees it. GATEWAY is the node to which packets go now. " +
			"PODS counts the pods of this node that use it. The last lines count the packets that this node has dropped.\n\n" +
			"Only a gateway knows the address of its interface and whether it has the egressIP. To see these, ask all nodes with --live.",
		Example: "  weir egress list\n  weir egress list --live   # (needs a cluster)",
		RunE: func(c *cobra.Command, _ []string) error {
			state, err := a.agent().Egress(c.Context())
			if err != nil {
				return err
			}
			return a.show(state, func() error { return a.printEgress(state) })
		},
	}
	return group("egress", "show the egress gateways", list)
}

func (a *app) printEgress(state gen.Egress) error {
	if !state.Enabled {
		_, err := fmt.Fprintln(a.out, "the egress gateway is off; see https://weirnet.github.io/weir/egress/#switch-on")
		return err
	}

	var lines [][]string
	for _, g := range state.Gateways {
		lines = append(lines, []string{
			g.Policy, someDestinations(g), or(g.Node), egressSource(g), or(g.Failover), strconv.Itoa(g.Pods), or(printable(g.Problem)),
		})
	}
	if err := a.rows("POLICY DESTINATIONS GATEWAY ADDRESS FAILOVER PODS PROBLEM", lines); err != nil {
		return err
	}

	for _, d := range state.Drops {
		if d.Packets == 0 {
			continue
		}
		if _, err := fmt.Fprintf(a.out, "dropped %s: %s\n", spell.Count(int(d.Packets), "packet"), d.Reason); err != nil {
			return err
		}
	}
	return nil
}

func someDestinations(g gen.EgressGateway) string {
	const most = 2

	text := strings.Join(g.Destinations[:min(len(g.Destinations), most)], ",")
	if more := len(g.Destinations) - most; more > 0 {
		text += fmt.Sprintf(",+%d", more)
	}
	return or(text)
}

func egressSource(g gen.EgressGateway) string {
	known := cmp.Or(strings.Join(g.Addresses, ","), g.EgressIP)
	switch {
	case known != "":
		return known
	case g.Interface != "":
		return "(" + g.Interface + ")"
	case len(g.Candidates) == 0:
		return "-"
	}
	return "(default)"
}

func gatewayDetails(e gen.Event) string {
	switch g := e.Gateway; {
	case g.Policy == "":
		return ""
	case g.Problem != "":
		return " (no gateway: " + g.Problem + ")"
	default:
		return " (by " + g.Gateway + " as " + g.Source + ")"
	}
}
