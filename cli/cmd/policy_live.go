package cmd

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/internal/workspace"
	"github.com/weirnet/weir/internal/egress"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/source"
)

// liveFlags lets a command read a cluster.
func (in *input) liveFlags(c *cobra.Command) *cobra.Command {
	in.live = &liveCluster{}
	in.live.flags(c)
	return c
}

// usesLive reports whether the cluster is read. Under kubectl it stands in for a missing path.
func (in *input) usesLive(pathMissing bool) bool {
	if in.live == nil {
		return false
	}
	if in.live.chosen() {
		return true
	}
	return pathMissing && len(in.contexts.paths) == 0 && asPlugin()
}

// openArgs opens the given paths, and the cluster if it is asked for; or else the current folder.
func (in *input) openArgs(options workspace.Options, paths []string) (*workspace.Side, error) {
	if !in.usesLive(len(paths) == 0) {
		if len(paths) == 0 {
			paths = []string{"."}
		}
		return workspace.Open(options, paths...)
	}

	options, err := in.withCluster(options)
	if err != nil {
		return nil, err
	}
	return workspace.Open(options, paths...)
}

// withCluster reads the cluster, and returns options that have its objects and the ingress-pods of its agents.
func (in *input) withCluster(options workspace.Options) (workspace.Options, error) {
	ctx := in.command.Context()
	objects, err := in.live.cluster().Objects(ctx)
	if err != nil {
		return options, err
	}

	if !options.Namespace.Given {
		options.Namespace.Value = objects.ContextNamespace
	}

	if !in.command.Flags().Changed("ingress-pods") {
		options.IngressPods, err = in.live.ingressPods(ctx)
		if options.Warn != nil {
			options.Warn(ingressPodsWarning(objects, err)...)
		}
	}

	if in.live.hasIdleGateways(ctx, objects) {
		objects.Unread = slices.DeleteFunc(objects.Unread, isUnreadGateway)
		options.SkipKinds = append(slices.Clip(options.SkipKinds), egress.Kind)
		if options.Warn != nil && hasGatewayPolicies(objects) {
			const text = "its CiliumEgressGatewayPolicies have no effect, because the chart's value egressGateway.enabled is off"
			options.Warn(source.Problem{File: "the cluster", Warning: true, Text: text})
		}
	}

	unread := in.live.addAgentSettings(ctx, &objects)
	if options.Warn != nil {
		options.Warn(unread...)
	}

	// A failure needs no warning of its own, because the same kinds are among the objects.
	if engine, _ := in.live.cluster().Engine(ctx); options.Enforcement != types.ModeNever {
		options.Engine = engine.Name
	}

	options.Cluster, err = objects.AsCluster(options.Exclude, options.SkipKinds)
	return options, err
}
