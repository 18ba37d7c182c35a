package cmd

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/testfile"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/policy/whytext"
)

// offline is the flags of commands that judge folders without an agent.
type offline struct {
	input
	enforcement string
	podCIDRs    []string
}

// flags adds them to a command.
func (o *offline) flags(c *cobra.Command) *cobra.Command {
	defer groupFlags(c.Flags(), inputFlagGroup)()
	c.Flags().StringVar(&o.enforcement, "policy-enforcement", "default", "which pods are isolated: default (those that a policy selects), always (all) or never (none)")
	o.clusterNameFlag(c)
	c.Flags().StringVar(&o.parsed.Node, "node", "", "name of the Node object that is the local node")
	c.Flags().StringSliceVar(&o.podCIDRs, "pod-cidr", nil, "`PREFIX` for the pods without an address (default: the podCIDRs of the Nodes)")
	return o.input.flags(c)
}

const offlineHelp = "The command needs no agent and no root. " + repoHelp

// worldOptions returns the options of input, together with those that make a world of the objects.
func (o *offline) worldOptions() (workspace.Options, error) {
	options := o.options()

	var err error
	if options.Enforcement, err = types.ParseMode(o.enforcement); err != nil {
		return options, usageError{"--policy-enforcement: " + err.Error()}
	}

	for _, text := range o.podCIDRs {
		prefix, err := netip.ParsePrefix(text)
		if err != nil {
			return options, usageError{fmt.Sprintf("--pod-cidr %q is not a prefix; give one such as 10.244.0.0/16", text)}
		}
		options.PodCIDRs = append(options.PodCIDRs, prefix.Masked())
	}
	return options, nil
}

// readArgs reads the paths, if there are any, and the cluster, if it is asked for. It is for the commands that are no gate.
func (o *offline) readArgs(args []string) (*folder.Folder, error) {
	if err := workspace.RefuseEmpty(args...); err != nil {
		return nil, err
	}
	options, err := o.worldOptions()
	if err != nil {
		return nil, err
	}
	side, err := o.openArgs(options, args)
	if err != nil {
		return nil, err
	}
	return side.ReadPartial()
}

func (a *app) policyExplain() *cobra.Command {
	o := &offline{}
	var family string
	folders := pathsFlag{fallback: "."}
	var r client.Request
	c := o.flags(&cobra.Command{Use: "explain [-f DIR] FROM TO [PORT]", Short: "say which rule allows or denies a connection, without an agent", Args: cobra.MatchAll(atLeastArgs(2), folderNeedsFlag, atMostArgs(3)),
		Long: "FROM and TO are pods (NAMESPACE/NAME, or a unique name), workloads, hosts, \"node\", or addresses. A workload is " +
			"[NAMESPACE/]KIND/NAME, as in deploy/web, and stands for its pods.\n\n" +
			"PORT is a number, the name of a port, or ICMP. Add /UDP or /SCTP if it is not TCP. TO:PORT works too.\n\n" +
			"If a policy has toFQDNs or serverNames, TO may be a DNS name. Unless an outside host has that name, it gets addresses that no " +
			"CIDR rule singles out." + "\n\n" +
			manyHelp + "\n\n" + explanationHelp + "\n\n" + offlineHelp,
		Example: "  weir policy explain -f examples/shop ops/scanner shop/api http   # denied (exit 1)\n  weir policy explain -f examples/shop world shop/frontend http    # denied for most addresses (exit 1)\n" +
			"  weir policy explain -f examples/api web api http --http /admin   # denied by the proxy (exit 1)",
		RunE: func(c *cobra.Command, args []string) error {
			given := folders.paths
			if given == nil && o.contexts.current != "" {
				given = []string{o.contexts.current}
			}
			f, err := o.readArgs(given)
			if err != nil {
				return err
			}
			defer o.warn(workspace.AmbientWarning(f.Path, f.Sketch)...)
			cluster, err := f.Cluster()
			if err != nil {
				return err
			}
			q := target.Question{From: args[0], To: args[1], Family: family}
			if len(args) == 3 {
				q.Port = args[2]
			} else if !target.HasBackends(q.To) && strings.Count(q.To, ":") == 1 { // as in weir why and the columns of a table
				q.To, q.Port, _ = strings.Cut(q.To, ":")
			}
			if q.Request, err = explain.ParseRequest(r.HTTP, r.Host, r.Headers, r.DNS); err == nil {
				q.Request, err = explain.WithServerName(q.Request, r.ServerName, r.ECH)
			}
			if err != nil {
				return usageError{err.Error()}
			}
			q.From, q.To = orInferred(cluster, q.From), orInferred(cluster, q.To)
			o.warn(workspace.AddressWarning(f, fullName(cluster, q.From), fullName(cluster, q.To))...)
			cluster.AssumeName(q.To)
			result, err := testfile.Ask(cluster, q)
			if err != nil {
				return err
			}
			if slices.ContainsFunc(result.Answers, func(a target.Answer) bool { return a.Judged() && cluster.Uncertain(a.Explanation) }) {
				defer printWarning(c, "uncertain: the verdict rests on labels or port names that a made-up pod lacks; add the real pod with --context")
			}
			return a.showExplanations(c, explanations(result, a.shownWording())...)
		}})
	c.Flags().VarP(&folders, "folder", "f", "directory or file to read, or - for the standard input; may be repeated")
	c.Flags().StringVar(&family, "family", "", "IPv4 or IPv6 (default: both, printed once if they agree)")
	return requestFlags(&r, o.peerFlags(o.liveFlags(c)))
}

// orInferred lets the user leave out the mark of a pod that was made from a selector.
func orInferred(c *simulate.Cluster, name string) string {
	if _, err := testfile.Named(c, name); err == nil {
		return name
	}
	pod, peer := target.CutCluster(name)
	marked, _ := testfile.Named(c, target.InCluster(pod+folder.Inferred, peer))
	return cmp.Or(marked, name)
}

// fullName adds the namespace to the name of a pod.
func fullName(c *simulate.Cluster, name string) string {
	full, _ := testfile.Named(c, name)
	return cmp.Or(full, name)
}

// folderNeedsFlag catches a folder that is given as for the other commands, without -f.
func folderNeedsFlag(c *cobra.Command, args []string) error {
	if _, err := os.Stat(args[0]); err != nil || len(args) != 4 || c.Flags().Changed("folder") {
		return nil
	}
	return usageError{"explain takes its directory after -f; write: weir policy explain -f " + strings.Join(args, " ")}
}

// explanations gives a result the form of the API.
func explanations(r target.Result, wording whytext.Wording) []gen.Explanation {
	out := target.Explanations(r, whytext.Style{Wording: wording, Offline: true})
	unnumber(out)
	return out
}

// unnumber removes the numbers of rules and identities, which have a meaning only in the
// simulation.
func unnumber(es []gen.Explanation) {
	for i := range es {
		e := &es[i]
		e.From.Identity, e.From.PrefixIdentity, e.To.Identity, e.To.PrefixIdentity = 0, 0, 0, 0
		for _, d := range []*gen.DirectionVerdict{e.Egress, e.Ingress} {
			if d == nil {
				continue
			}
			d.Rule.ID = 0
			for j := range d.Losers {
				d.Losers[j].ID = 0
			}
		}
		unnumber(e.Parts)
	}
}

func folderArg(args []string) string {
	if len(args) == 0 {
		return "."
	}
	return args[0]
}
