package cmd

import (
	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/folder"
	"github.com/weirnet/weir/pkg/api"
	"github.com/weirnet/weir/pkg/filesource"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/offline/simulate"
	"github.com/weirnet/weir/pkg/offline/testfile"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/types"
)

// offline is the flags of commands that judge folders without an agent.
type offline struct {
	input
	enforcement, cluster, node string
}

// flags adds them to a command.
func (o *offline) flags(c *cobra.Command) *cobra.Command {
	c.Flags().StringVar(&o.enforcement, "policy-enforcement", "default", "default, always or never")
	c.Flags().StringVar(&o.cluster, "cluster-name", clusterName, "name of the cluster, a label of every pod")
	c.Flags().StringVar(&o.node, "node", "", "name of the Node object that is the local node")
	return o.input.flags(c)
}

const offlineHelp = "This needs no agent, no kernel and no root: it uses the agent's own resolver. Pods without an address get one from\n" +
	"10.77.0.0/16 and fd00:77::/64; the first address of each belongs to the local node, which is called \"node\".\n" +
	"FOLDER/lab/outside.yaml may list outside hosts. A pod in the network of its node (hostNetwork) counts as its node\n" +
	"(spec.nodeName, or --node): it has the identity host for the pods of that node and remote-node for others, and no policy\n" +
	"selects it. Folders are read with their subfolders, as the agent reads them."

// read reads a folder, a file or "-".
func (o *offline) read(path string) (*folder.Folder, error) { return o.readWith(folder.Read, path) }

func (o *offline) readWith(read func(string, filesource.Options, types.Mode, ...string) (*folder.Folder, error), path string) (*folder.Folder, error) {
	mode, err := types.ParseMode(o.enforcement)
	if err != nil {
		return nil, usageError{"--policy-enforcement: " + err.Error()}
	}
	f, err := read(path, o.options(filesource.Options{ClusterName: o.cluster, NodeName: o.node, Labels: labels.DefaultFilter()}), mode)
	if err == nil {
		o.tell(f.Unread)
	}
	return f, err
}

func (a *app) policyExplain() *cobra.Command {
	o := &offline{}
	var dir, family string
	c := o.flags(&cobra.Command{Use: "explain FROM TO PORT", Short: "say which rule of a folder allows or denies a connection, without an agent", Args: exactArgs(3),
		Long: "FROM and TO are pods (NAMESPACE/NAME, or a name that is unique), hosts, \"node\", or addresses. PORT is a number\n" +
			"or the name of a port of the destination, followed by /UDP or /SCTP if it is not TCP; or ICMP.\n" + explanationHelp + "\n\n" + offlineHelp,
		Example: "  weir policy explain -f examples/shop ops/scanner shop/api http",
		RunE: func(c *cobra.Command, args []string) error {
			f, err := o.read(dir)
			if err != nil {
				return err
			}
			cluster, err := f.Cluster()
			if err != nil {
				return err
			}
			answers, err := testfile.Ask(cluster, args[0], args[1], args[2], family)
			if err != nil {
				return err
			}
			return a.showExplanations(c, explanations(cluster, answers)...)
		}})
	c.Flags().StringVarP(&dir, "folder", "f", ".", "folder of YAML")
	c.Flags().StringVar(&family, "family", "", "IPv4 or IPv6 (default: both, printed once if they agree)")
	return c
}

// explanations turns answers into the form of the API; families that agree are
// one.
func explanations(c *simulate.Cluster, answers []testfile.Answer) []gen.Explanation {
	var out []gen.Explanation
	for _, answer := range answers {
		e := answer.Explanation
		m := api.ExplanationModel(e, peerModel(c, e.From), peerModel(c, e.To))
		if len(out) > 0 && out[0].Text == m.Text {
			continue
		}
		for _, d := range []*gen.DirectionVerdict{m.Egress, m.Ingress} {
			if d != nil {
				unnumber(d)
			}
		}
		out = append(out, m)
	}
	if len(out) > 1 {
		for i := range out {
			out[i].Text = answers[i].Family + " " + out[i].Text
		}
	}
	return out
}

// unnumber removes the numbers of rules, which have a meaning only in the simulation.
func unnumber(d *gen.DirectionVerdict) {
	d.Rule.ID = 0
	for i := range d.Losers {
		d.Losers[i].ID = 0
	}
}

// peerModel leaves out the identity numbers, which have a meaning only in the
// simulation.
func peerModel(c *simulate.Cluster, p explain.Peer) gen.Peer {
	ls, _ := c.Index.Labels(p.Identity)
	_, hostNetwork := c.HostPod(p.Name)
	return gen.Peer{Name: p.Name, Address: p.Addr.String(), Labels: ls.Strings(), HostNetwork: hostNetwork}
}

func folderArg(args []string) string {
	if len(args) == 0 {
		return "."
	}
	return args[0]
}
