package cmd

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/unmanaged"
	"github.com/weirnet/weir/pkg/spell"
)

func (a *app) checkCluster() *cobra.Command {
	cluster := unmanaged.Cluster{Kubectl: unmanaged.Kubectl}
	var restart bool
	var wait time.Duration
	c := &cobra.Command{Use: "unmanaged", Short: "list or restart the pods that Weir did not connect", Args: exactArgs(0),
		Long: "No policy protects a pod that another network plugin connected. This command finds such pods on all nodes. It runs kubectl\n" +
			"with its current context, and needs the rights to list all pods and to exec into the agents' pods.\n" +
			"--restart evicts the pods, so it respects PodDisruptionBudgets. It leaves out pods that no controller would create again, and\n" +
			"pods on nodes without a ready agent. Exit code 1 if a pod is left.",
		RunE: func(c *cobra.Command, _ []string) error {
			pods, err := cluster.Find(c.Context())
			if err != nil {
				return err
			}
			if restart {
				cluster.Restart(c.Context(), pods, wait)
			}
			left := len(slices.DeleteFunc(slices.Clone(pods), func(p unmanaged.Pod) bool { return p.State == unmanaged.Evicted }))
			err = a.show(pods, func() (err error) {
				var lines [][]string
				for _, p := range pods {
					lines = append(lines, []string{p.Namespace + "/" + p.Name, p.Node, string(p.State), or(p.Reason)})
				}
				if len(lines) > 0 {
					err = a.rows("POD NODE STATE REASON", lines)
				}
				fmt.Fprintf(a.out, "%s left\n", spell.Count(left, "unmanaged pod"))
				return err
			})
			if err == nil && left > 0 {
				return errNo
			}
			return err
		}}
	c.Flags().StringVar(&cluster.Namespace, "agent-namespace", "kube-system", "namespace of the agents' pods")
	c.Flags().BoolVar(&restart, "restart", false, "evict the pods, so that their controllers create them again")
	c.Flags().DurationVar(&wait, "wait", 5*time.Minute, "how long --restart waits for PodDisruptionBudgets")
	return group("check", "check a Kubernetes cluster", c)
}
