package cmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/internal/kubeclient"
	"github.com/weirnet/weir/pkg/client"
	"github.com/weirnet/weir/pkg/version"
)

func (a *app) checkEnforcement() *cobra.Command {
	var cluster liveCluster
	var query disruptionQuery
	c := &cobra.Command{Use: "enforcement", Short: "list the open connections that enforcement or an uninstall would end", Args: exactArgs(0),
		Long: "For chained mode. Judges the pods' open connections, and their UDP flows of the last minutes, by the policies in force.\n" +
			"NAMESPACE is that of the pod whose policy decides. A connection is cut if that policy denies it. It is reset if it must\n" +
			"enter or leave the proxy; its client can connect again at once. Connections that have ended are not listed; the flows\n" +
			"show those. Exit code 1 if enforcement would cut a connection.",
		RunE: func(c *cobra.Command, _ []string) error {
			live, err := cluster.wanted()
			if err != nil {
				return err
			}
			var all []gen.Disruption
			var unasked error
			if live {
				all, unasked = query.askCluster(c.Context(), &cluster)
			} else {
				all, unasked = query.askAgent(c.Context(), a.agent())
			}
			if len(all) == 0 && (unasked != nil || !query.foundPod.Load()) {
				return cmp.Or(unasked, errors.New("no such pod is watched, so nothing was checked; check --namespace and weir status"))
			}
			err = cmp.Or(a.show(all, func() error { return a.printDisruptions(all) }), unasked)
			if err == nil && slices.ContainsFunc(all, func(d gen.Disruption) bool { return d.Effect == "cut" }) {
				return errNo
			}
			return err
		}}
	c.Flags().StringVarP(&query.namespace, "namespace", "n", "", "only what the policies of the pods in this `NAMESPACE` cause (default: all)")
	return cluster.agentFlags(c)
}

func (a *app) printDisruptions(all []gen.Disruption) error {
	if len(all) == 0 {
		_, err := fmt.Fprintln(a.out, "no open connection would be cut or reset")
		return err
	}
	var lines [][]string
	for _, d := range all {
		port := fmt.Sprintf("%d/%s", d.Port, d.Protocol)
		lines = append(lines, []string{d.Namespace, d.At, d.Effect, d.From, d.To, port, strconv.Itoa(d.Connections), printable(d.Rule)})
	}
	return a.rows("NAMESPACE AT EFFECT FROM TO PORT CONNECTIONS RULE", lines)
}

// disruptionQuery asks about the pods of one namespace, or of all.
type disruptionQuery struct {
	namespace string
	foundPod  atomic.Bool // an agent watches one of them
}

func (q *disruptionQuery) covers(namespace string) bool {
	return q.namespace == "" || q.namespace == namespace
}

func (q *disruptionQuery) askAgent(ctx context.Context, agent *client.Client) ([]gen.Disruption, error) {
	all, err := agent.Disruptions(ctx)
	if err != nil {
		return nil, err
	}
	endpoints, err := agent.Endpoints(ctx, nil, nil)
	if slices.ContainsFunc(endpoints, func(e gen.Endpoint) bool { return q.covers(e.Pod.Namespace) }) {
		q.foundPod.Store(true)
	}
	return slices.DeleteFunc(all, func(d gen.Disruption) bool { return !q.covers(d.Namespace) }), err
}

// askCluster joins the answers of all agents. The error names the nodes whose answer is missing.
func (q *disruptionQuery) askCluster(ctx context.Context, l *liveCluster) ([]gen.Disruption, error) {
	kube, pods, err := l.agents(ctx)
	if err != nil {
		return nil, err
	}
	nodes := slices.Sorted(maps.Keys(pods.Agents))
	answers, errs := make([][]gen.Disruption, len(nodes)), make([]error, len(nodes))
	var calls errgroup.Group
	calls.SetLimit(execsAtOnce)
	for i, node := range nodes {
		calls.Go(func() error {
			ctx, hangUp := context.WithCancel(ctx)
			defer hangUp()
			conn, err := kube.DialAgent(ctx, pods.Agents[node], kubeclient.RESTSocket)
			if err == nil {
				answers[i], err = q.askAgent(ctx, client.Over(conn, node, version.String(), client.WithTimeout(kube.Timeout())))
			}
			if err != nil {
				errs[i] = fmt.Errorf("the connections of node %s are missing: %w", node, err)
			}
			return nil
		})
	}
	_ = calls.Wait() // see errs
	all := append([]gen.Disruption{}, slices.Concat(answers...)...)
	slices.SortStableFunc(all, func(a, b gen.Disruption) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.At, b.At))
	})
	return all, errors.Join(errs...)
}
