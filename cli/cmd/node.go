package cmd

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
)

func (a *app) node() *cobra.Command {
	list := &cobra.Command{Use: "list", Short: "list the nodes, and how this node reaches their pods", Args: exactArgs(0),
		Long: "Each line is one pod CIDR of a Node object. STATE says how this node reaches it:\n\n" +
			"- local: it belongs to this node\n" +
			"- direct: by a route of Weir\n" +
			"- tunnel: by VXLAN\n" +
			"- routed: by another route, perhaps the default route\n" +
			"- off: routing or the address family is off on this node\n" +
			"- unreachable, overlapping or refused: the column PROBLEM says why\n\n" +
			"With encryption, there are two more columns, as in weir encryption status.",
		RunE: func(c *cobra.Command, _ []string) error {
			nodes, err := a.agent().Nodes(c.Context())
			if err != nil {
				return err
			}
			return a.show(nodes, func() error {
				return a.printNodes(nodes)
			})
		}}
	probes := &cobra.Command{Use: "probes", Short: "show whether the other nodes answer this one", Args: exactArgs(0),
		Long: "The agent probes other nodes only with the setting node-probe. Each line is the last result for one address. " +
			"PATH is node for the node's own address, or pods for its gateway address, which is reached in the same way as its pods.",
		RunE: func(c *cobra.Command, _ []string) error {
			nodes, err := a.agent().Nodes(c.Context())
			if err != nil {
				return err
			}
			return a.show(nodes, func() error {
				var lines [][]string
				for _, n := range nodes {
					for _, p := range n.Probes {
						lines = append(lines, []string{n.Name, p.Path, p.Address, age(time.Since(p.Time)), p.Result, or(p.Meaning)})
					}
				}
				if len(lines) == 0 {
					_, err := fmt.Fprintln(a.out, "no results: there are no other nodes, the setting node-probe is 0, or its first interval has not passed")
					return err
				}
				return a.rows("NODE PATH ADDRESS AGE RESULT MEANING", lines)
			})
		}}
	return group("node", "show the nodes of the cluster", list, probes)
}

func (a *app) printNodes(nodes []gen.Node) error {
	header := "NODE ADDRESSES PODS STATE VIA PROBLEM"
	encrypts := slices.ContainsFunc(nodes, func(n gen.Node) bool {
		return slices.ContainsFunc(n.Paths, func(p gen.NodePath) bool { return p.Encryption != "" })
	})
	if encrypts {
		header = "NODE ADDRESSES PODS STATE VIA ENCRYPTION HANDSHAKE PROBLEM"
	}
	var lines [][]string
	for _, n := range nodes {
		paths := n.Paths
		if len(paths) == 0 {
			paths = []gen.NodePath{{}}
		}
		for _, p := range paths {
			line := []string{n.Name, joined(n.Addresses), or(p.Prefix), or(p.State), or(p.Via)}
			if encrypts {
				line = append(line, or(p.Encryption), handshakeAge(p.LastHandshake))
			}
			lines = append(lines, append(line, or(p.Problem)))
		}
	}
	return a.rows(header, lines)
}
