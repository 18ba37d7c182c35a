package cmd

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/internal/kubeclient"
	"github.com/weirnet/weir/internal/chained/survey"
	"github.com/weirnet/weir/pkg/spell"
)

func (a *app) checkBeforeInstall() *cobra.Command {
	var cluster liveCluster
	return cluster.flags(&cobra.Command{
		Use:   "cluster",
		Short: "tell before the install whether chained mode fits, and print the helm command",
		Args:  exactArgs(0),
		Long: "Reads the cluster of the kubeconfig, which needs no Weir, and changes nothing. Names the platform, the kernels, the runtimes,\n" +
			"the network plugin and other policy engines, as far as the API shows them, and what will not work.\nThe findings are explained at https://weirnet.github.io/weir/chained-reference/#before-the-install\n" +
			"Exit code 1 if something prevents the install, and otherwise 2 if some objects could not be read.",
		Example: "  weir check cluster --context prod   # (needs a cluster)",
		RunE: func(c *cobra.Command, _ []string) error {
			kube, err := kubeclient.New(cluster.options)
			if err != nil {
				return err
			}
			report, err := survey.Check(c.Context(), kube)
			if err != nil {
				return err
			}

			err = a.show(report, func() error {
				_, err := fmt.Fprint(a.out, surveyText(report))
				return err
			})
			if err != nil {
				return err
			}

			switch report.Verdict {
			case survey.Blocked:
				return errNo
			case survey.Unknown:
				return exitError(exitFailed)
			}
			return nil
		},
	})
}

func surveyText(r survey.Report) string {
	var text strings.Builder
	line := func(parts ...string) { text.WriteString(printable(strings.Join(parts, "")) + "\n") }

	line("Kubernetes:     ", r.Kubernetes)
	line("Platform:       ", cmp.Or(r.Platform, "none recognised"))
	line("Kernels:        ", withNodeCounts(r.Kernels))
	line("Runtimes:       ", withNodeCounts(r.Runtimes))
	line("Plugins:        ", cmp.Or(strings.Join(r.Plugins, ", "), "none recognised"))
	line("Policy engines: ", cmp.Or(strings.Join(r.Engines, ", "), "none recognised"))

	line()
	for _, f := range r.Findings {
		line(f.Severity, " ", f.Code, ": ", f.Text)
		line("  next: ", f.Next)
	}
	for _, what := range r.Unread {
		line("not read: ", what)
	}
	for _, what := range r.Unseen {
		line("not seen: ", what)
	}

	line()
	switch r.Verdict {
	case survey.Blocked:
		line("Do not install now; the lines above say why, and what to do.")
	case survey.Unknown:
		line("No verdict, because not all could be read. https://weirnet.github.io/weir/kubectl/#rbac lists the rights that the check needs.")
	default:
		if slices.ContainsFunc(r.Findings, func(f survey.Finding) bool { return f.Code == survey.NoRoom }) {
			line("The install can evict pods from the nodes without room, so make room first.")
		}
		line("Nothing that was seen prevents an audit. Install with:")
		line("  ", r.Command)
	}

	return text.String()
}

func withNodeCounts(counts map[string]int) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%s (%s)", name, spell.Count(counts[name], "node")))
	}
	return cmp.Or(strings.Join(parts, ", "), "unknown")
}
