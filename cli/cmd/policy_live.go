package cmd

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/policy/otherengine"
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

// withCluster reads the cluster, and returns options that have its objects, its second engine and the ingress-pods of its agents.
func (in *input) withCluster(options workspace.Options) (workspace.Options, error) {
	options, err := in.withClusterObjects(options)
	if err != nil || options.Enforcement == types.ModeNever {
		return options, err
	}

	engine, err := in.live.cluster().Engine(in.command.Context())
	options.Engine = engine
	addWarnings(options.Cluster, engineWarnings(engine, err)...)
	return options, nil
}

// withClusterObjects is withCluster without the second engine.
func (in *input) withClusterObjects(options workspace.Options) (workspace.Options, error) {
	ctx := in.command.Context()
	objects, err := in.live.cluster().Objects(ctx)
	if err != nil {
		return options, err
	}

	if !options.Namespace.Given {
		options.Namespace.Value = objects.ContextNamespace
	}

	settings, unread := in.live.agentSettings(ctx)
	warnings := settingsWarning(objects, unread)
	objects.Text = append(objects.Text, settings.configMap...)

	if !in.command.Flags().Changed("ingress-pods") {
		options.IngressPods = strings.Join(settings.IngressPods, ",")
		warnings = append(warnings, ingressPodsWarning(objects, unread)...)
	}

	if unread == nil && settings.hasIdleGateways(objects) {
		objects.Unread = slices.DeleteFunc(objects.Unread, isUnreadGateway)
		options.SkipKinds = append(slices.Clip(options.SkipKinds), egress.Kind)
		if options.Warn != nil && hasGatewayPolicies(objects) {
			const text = "its CiliumEgressGatewayPolicies have no effect, because the chart's value egressGateway.enabled is off"
			options.Warn(source.Problem{File: "the cluster", Warning: true, Text: text})
		}
	}

	if options.Cluster, err = objects.AsCluster(options.Exclude, options.SkipKinds); err != nil {
		return options, err
	}
	addWarnings(options.Cluster, warnings...)
	return options, nil
}

// addWarnings notes what was not read of a cluster, so that every command reports it.
func addWarnings(cluster *workspace.Cluster, texts ...string) {
	for _, text := range texts {
		cluster.Objects.Gaps = append(cluster.Objects.Gaps, source.Problem{File: cluster.Name, Warning: true, Text: text})
	}
}

// engineWarnings says what a verdict leaves out of the second engine, given the result of the search for it.
func engineWarnings(engine otherengine.Engine, unread error) []string {
	if unread != nil {
		return []string{"not checked: whether another plugin enforces policies too, and blocks what Weir lets pass: " + unread.Error()}
	}
	return engine.Doubts
}
