package cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/checks"
	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/pkg/util/spell"
)

func (a *app) checkCluster() *cobra.Command {
	return group("check", "check a Kubernetes cluster", a.checkBeforeInstall(), a.checkConnectivity(), a.checkEnforcement(), a.checkMigration(), a.checkUnmanaged())
}

// clusterFlags adds the flags for the context and the agents' namespace, and opens the cluster before the command runs.
func clusterFlags(c *cobra.Command, cluster *kubeclient.Cluster) {
	defer groupFlags(c.Flags(), clusterFlagGroup)()
	var o kubeclient.Options
	kubeconfigFlags(c.Flags(), &o)
	namespace := c.Flags().String("agent-namespace", kubeclient.DefaultNamespace, "namespace of the agents' pods")
	c.PreRunE = func(*cobra.Command, []string) (err error) {
		*cluster, err = openCluster(o, *namespace)
		return err
	}
}

// openCluster uses the kubeconfig, or else a pod's service account. Only without both does it run
// kubectl, because that of k3s and of MicroK8s has a configuration of its own.
func openCluster(o kubeclient.Options, agentNamespace string) (kubeclient.Cluster, error) {
	kube, err := kubeclient.New(o)
	if errors.Is(err, kubeclient.ErrNoConfig) && o.Kubeconfig+o.Context == "" {
		kube, err = kubeclient.InPod()
	}
	if _, missing := exec.LookPath("kubectl"); missing == nil && errors.Is(err, kubeclient.ErrNoConfig) && o.Kubeconfig == "" {
		return kubeclient.Cluster{Namespace: agentNamespace, Kubectl: func(ctx context.Context, stdin string, args ...string) ([]byte, error) {
			if o.Context != "" {
				args = append([]string{"--context=" + o.Context}, args...)
			}
			return kubeclient.Kubectl(ctx, stdin, args...)
		}}, nil
	}
	return kubeclient.Cluster{Namespace: agentNamespace, API: kube}, err
}

func (a *app) checkConnectivity() *cobra.Command {
	var cluster kubeclient.Cluster
	var wait time.Duration
	c := &cobra.Command{Use: "connectivity", Short: "try the network between the pods of all nodes", Args: exactArgs(0),
		Long: "Starts two pods on each node with an agent, in a namespace that it deletes afterwards. They try TCP to the pods of up to 20\n" +
			"nodes, to a Service, and to a port that a policy denies. For each wrong result, the command prints where the connection ended.\n" +
			"It uses the cluster of the kubeconfig, and needs the rights to create a namespace with pods, and to exec into these and into\n" +
			"the agents' pods. It copies their pull secrets into that namespace. Exit code 1 if a result is wrong, or a node could not be tried.",
		Example: "  weir check connectivity   # (needs a cluster)",
		RunE: func(c *cobra.Command, _ []string) error {
			cells, unfinished := checks.Connectivity(c.Context(), cluster, wait)
			if len(cells) == 0 || c.Context().Err() != nil {
				return cmp.Or(unfinished, errors.New("no connection could be tried; see whether the agents' nodes exist and start pods: weir status --live"))
			}
			var failed [][]string
			for _, cell := range cells {
				if cell.Flow != nil {
					cell.Problem += ": " + printable(flowDetails(*cell.Flow))
				}
				if !cell.Passed {
					failed = append(failed, []string{cell.From, cmp.Or(cell.To, "Service"), or(cell.Address), cell.Problem})
				}
			}
			err := a.show(cells, func() (err error) {
				if len(failed) > 0 {
					err = a.rows("FROM TO ADDRESS PROBLEM", failed)
				}
				fmt.Fprintf(a.out, "%d of %d connections had the right result\n", len(cells)-len(failed), len(cells))
				return err
			})
			if err = cmp.Or(unfinished, err); err == nil && len(failed) > 0 {
				return errNo
			}
			return err
		}}
	clusterFlags(c, &cluster)
	c.Flags().DurationVar(&wait, "wait", 2*time.Minute, "how long to wait for the pods")
	return c
}

func (a *app) checkUnmanaged() *cobra.Command {
	var cluster kubeclient.Cluster
	var restart bool
	var wait time.Duration
	c := &cobra.Command{Use: "unmanaged", Short: "list or restart the pods that Weir did not connect", Args: exactArgs(0),
		Long: "No policy protects a pod that another network plugin connected, and other nodes cannot reach a pod that has an address\n" +
			"from a former prefix of its node. This command finds such pods on all nodes. It uses the\n" +
			"cluster of the kubeconfig, and needs the rights to list all pods and to exec into the agents' pods.\n" +
			"--restart evicts the pods, so it respects PodDisruptionBudgets. It leaves out pods that no controller would create again, and\n" +
			"pods on nodes without a ready agent. Exit code 1 if a pod is left.",
		Example: "  weir check unmanaged             # (needs a cluster)\n  weir check unmanaged --restart   # evict them (needs a cluster)",
		RunE: func(c *cobra.Command, _ []string) error {
			pods, err := checks.FindUnmanaged(c.Context(), cluster)
			if err != nil {
				return err
			}
			if restart {
				checks.RestartUnmanaged(c.Context(), cluster, pods, wait)
			}
			left := len(slices.DeleteFunc(slices.Clone(pods), func(p checks.UnmanagedPod) bool { return p.State == checks.Evicted }))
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
	clusterFlags(c, &cluster)
	c.Flags().BoolVar(&restart, "restart", false, "evict the pods, so that their controllers create them again")
	c.Flags().DurationVar(&wait, "wait", 5*time.Minute, "how long --restart waits for PodDisruptionBudgets")
	return c
}
