package cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/cli/mesh"
)

func (a *app) mesh() *cobra.Command {
	return group("mesh", "join clusters, so that their pods and Services reach each other", a.meshJoin(), a.meshStatus(), a.meshLeave(), a.meshMCS())
}

// meshFlags adds the flags that choose a cluster. Those for credentials are left out, because they would go to both clusters.
func meshFlags(c *cobra.Command, o *kubeclient.Options) *cobra.Command {
	fl := c.Flags()
	kubeconfigFlags(fl, o)
	defer groupFlags(fl, clusterFlagGroup)()
	fl.DurationVar(&o.Timeout, "request-timeout", kubeclient.DefaultTimeout, "time limit of a request to the API server")
	return c
}

// otherContexts connects to further clusters of the same kubeconfig.
func otherContexts(options kubeclient.Options) mesh.Connect {
	return func(context string) (*kubeclient.Client, error) {
		other := options
		other.Context = context
		return kubeclient.New(other)
	}
}

func (a *app) meshStatus() *cobra.Command {
	var options kubeclient.Options
	return meshFlags(&cobra.Command{
		Use:   "status",
		Short: "show the peers of a cluster",
		Args:  exactArgs(0),
		Long: "The command reads the cluster of the kubeconfig. For each peer, it shows when its API server was last read, " +
			"whether its pods can be reached, and how many of its objects are copied or refused. The shared Services follow, " +
			"with their backends.\n\n" +
			"It also asks each peer about this cluster, if the kubeconfig has the context that was used for the join. " +
			"The exit code is 1 if either side has a problem.",
		Example: "  weir mesh status --context east   # (needs a cluster)",
		RunE: func(c *cobra.Command, _ []string) error {
			kube, err := kubeclient.New(options)
			if err != nil {
				return err
			}
			peers, err := mesh.Status(c.Context(), kube)
			if err != nil {
				return err
			}
			if len(peers) == 0 {
				a.say(fmt.Sprintf("the context %q has no peers; add one with weir mesh join", kube.Context))
			} else {
				checkPeers(c.Context(), peers, kube, otherContexts(options))
			}

			if err := a.show(peers, func() error { return a.printPeers(peers) }); err != nil {
				return err
			}
			for _, p := range peers {
				if len(p.Problems) > 0 {
					return errNo
				}
			}
			return nil
		},
	}, &options)
}

// checkPeers adds what the WeirPeers of this cluster do not show.
func checkPeers(ctx context.Context, peers []mesh.Peer, kube *kubeclient.Client, connect mesh.Connect) {
	here := mesh.SurveyAgents(ctx, kube)
	mesh.AddNodeProbes(ctx, peers, here)

	for i := range peers {
		p := &peers[i]
		p.AddHealth(here, "this cluster")

		var there mesh.Survey
		if api := p.CheckBothSides(ctx, kube, connect); api != nil {
			there = mesh.SurveyAgents(ctx, api)
			p.AddHealth(there, p.Name)
		}

		if len(p.Services) > 0 {
			p.AddVerdicts(brokenServices(ctx, [2]string{p.Status.KnownAs, p.Name}, [2]mesh.Survey{here, there}))
		}
	}
}

func brokenServices(ctx context.Context, names [2]string, surveys [2]mesh.Survey) ([]string, error) {
	if surveys[0].Settings == nil || surveys[1].Settings == nil {
		return nil, errors.New("that needs an agent of each cluster")
	}

	var both [2]mesh.JoinSide
	for i, s := range surveys {
		cluster, gaps, err := readMeshCluster(ctx, s.API, names[i], s.Settings)
		if err != nil {
			return nil, err
		}
		if len(gaps) > 0 {
			return nil, errors.New(gaps[0])
		}
		both[i] = cluster
	}
	return mesh.BrokenServices(both[0], both[1])
}

func (a *app) printPeers(peers []mesh.Peer) error {
	if len(peers) == 0 {
		return nil
	}

	var rows, services [][]string
	var problems, warnings, unchecked []string
	for _, p := range peers {
		s := p.Status
		contact := "never"
		if s.LastContact != nil {
			contact = age(max(0, time.Since(s.LastContact.Time)))
		}

		rows = append(rows, []string{
			p.Name, or(printable(string(s.State))), contact, or(printable(string(s.Probe.State))),
			fmt.Sprint(s.Nodes), fmt.Sprint(s.Pods), fmt.Sprint(s.RefusedCount), or(printable(s.KnownAs)),
		})
		problems = append(problems, p.Problems...)
		for _, text := range p.Warnings {
			if line := "warning: " + text; !slices.Contains(warnings, line) {
				warnings = append(warnings, line)
			}
		}
		for _, what := range p.Unchecked {
			if line := "not checked: " + what; !slices.Contains(unchecked, line) {
				unchecked = append(unchecked, line)
			}
		}
		for _, s := range p.Services {
			services = append(services, []string{printable(s.Name), s.Kind, s.Local.String(), p.Name, s.OfPeer.String()})
		}
	}

	if err := a.rows("PEER STATE CONTACT PROBE NODES PODS REFUSED KNOWS-US-AS", rows); err != nil {
		return err
	}
	if len(services) > 0 {
		slices.SortFunc(services, slices.Compare)
		if err := cmp.Or(a.printLines(""), a.rows("SERVICE KIND HERE PEER THERE", services)); err != nil {
			return err
		}
	}
	return a.printLines(slices.Concat(problems, warnings, unchecked)...)
}

// printLines prints texts that may come from a cluster.
func (a *app) printLines(lines ...string) error {
	for _, line := range lines {
		if _, err := fmt.Fprintln(a.out, printable(line)); err != nil {
			return err
		}
	}
	return nil
}

func (a *app) meshLeave() *cobra.Command {
	var options kubeclient.Options
	var dryRun bool
	c := &cobra.Command{
		Use:   "leave PEER[=CONTEXT]",
		Short: "remove a peer cluster, with its token and the copies of its objects",
		Args:  exactArgs(1),
		Long: "The command removes PEER from the cluster of the kubeconfig, even if the peer is gone or the operator is down. " +
			"With the last peer, it also removes the CRDs and the rights of the mesh.\n\n" +
			"It then removes this cluster from the peer, through CONTEXT or the context that was used for the join. " +
			"If it cannot reach the peer, it says so and still exits with code 0.",
		Example: "  weir mesh leave west --context east   # (needs a cluster)",
		RunE: func(c *cobra.Command, args []string) error {
			kube, err := kubeclient.New(options)
			if err != nil {
				return err
			}

			name, context, _ := strings.Cut(args[0], "=")
			parting, err := mesh.Leave(c.Context(), kube, name, mesh.LeaveOptions{PeerContext: context, DryRun: dryRun}, otherContexts(options))
			if err != nil {
				return err
			}
			return a.show(parting, func() error { return a.printLines(partingLines(parting)...) })
		},
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "only show the Services that would lose their last backends")
	return meshFlags(c, &options)
}

func partingLines(p mesh.Parting) []string {
	lines := []string{"note: a leave makes the pods' open connections to the other cluster hang, also those to its node ports and hostNetwork pods"}
	for _, text := range p.Warnings {
		lines = append(lines, "warning: "+text)
	}
	return append(lines, partingResult(p)...)
}

func partingResult(p mesh.Parting) []string {
	switch {
	case p.DryRun && p.PeerProblem != "":
		return []string{fmt.Sprintf("not checked: the Services of %s (%s)", p.Peer, p.PeerProblem), "nothing was changed"}
	case p.DryRun:
		return []string{"nothing was changed"}
	case p.PeerProblem == "":
		return []string{fmt.Sprintf("left %s; neither cluster has anything of the other", p.Peer)}
	}
	return []string{
		fmt.Sprintf("left %s; this cluster has nothing of it, and its token is revoked", p.Peer),
		fmt.Sprintf("%s itself was not changed: %s", p.Peer, p.PeerProblem),
		fmt.Sprintf("if it still exists, run there: weir mesh leave %s", cmp.Or(p.KnownAs, "NAME")),
	}
}
