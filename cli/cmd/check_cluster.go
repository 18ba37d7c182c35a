package cmd

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/checks"
	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/pkg/util/spell"
)

func (a *app) checkBeforeInstall() *cobra.Command {
	var cluster liveCluster
	return cluster.flags(&cobra.Command{
		Use:   "cluster",
		Short: "tell before the install whether chained mode fits, and print the helm command",
		Args:  exactArgs(0),
		Long: "The check reads the cluster of the kubeconfig, which needs no Weir, and changes nothing. " +
			"It names the platform, the kernels, the runtimes, the network plugin, other policy engines, and what will not work.\n\n" +
			"Exit code 1 if something prevents the install, and otherwise 2 if some objects could not be read. " +
			"See https://weirnet.github.io/weir/chained/#before-the-install",
		Example: "  weir check cluster --context prod   # (needs a cluster)",
		RunE: func(c *cobra.Command, _ []string) error {
			kube, err := kubeclient.New(cluster.options)
			if err != nil {
				return err
			}
			report, err := checks.Survey(c.Context(), kube)
			if err != nil {
				return err
			}

			if err := a.show(report, func() error { return printSurvey(a.stdout(), report) }); err != nil {
				return err
			}

			switch report.Verdict {
			case checks.Blocked:
				return errNo
			case checks.Unknown:
				return exitError(exitFailed)
			}
			return nil
		},
	})
}

// printSurvey gives a terminal the verdict first. A pipe has it after the findings.
func printSurvey(out stream, r checks.Report) error {
	verdict := surveyVerdict(r)
	facts := []string{
		"Kubernetes:     " + r.Kubernetes,
		"Platform:       " + cmp.Or(r.Platform, "none recognised"),
		"Kernels:        " + withNodeCounts(r.Kernels),
		"Runtimes:       " + withNodeCounts(r.Runtimes),
		"Plugins:        " + cmp.Or(strings.Join(r.Plugins, ", "), "none recognised"),
		"Policy engines: " + cmp.Or(strings.Join(r.Engines, ", "), "none recognised"),
	}

	var err error
	if out.isTerminal() {
		err = out.answer(verdict, facts, "")
	} else {
		err = out.print(append(facts, "")...)
	}

	for _, f := range r.Findings {
		err = cmp.Or(err, out.printFinding(f.Severity+" "+f.Code+": "+f.Text, nil, f.Next))
	}
	for _, what := range r.Unread {
		err = cmp.Or(err, out.print("not read: "+what))
	}
	for _, what := range r.Unseen {
		err = cmp.Or(err, out.print("not seen: "+what))
	}

	mayInstall := r.Verdict != checks.Blocked && r.Verdict != checks.Unknown
	switch {
	case err != nil:
		return err
	case !out.isTerminal() && mayInstall:
		return out.print("", verdict+" Install with:", "  "+r.Command)
	case !out.isTerminal():
		return out.print("", verdict)
	case mayInstall:
		return out.printCommands("install with:", r.Command)
	}
	return nil
}

func surveyVerdict(r checks.Report) string {
	const fits = "Nothing that was seen prevents an audit."
	switch {
	case r.Verdict == checks.Blocked:
		return "Do not install now; the findings say why, and what to do."
	case r.Verdict == checks.Unknown:
		return "No verdict, because not all could be read. https://weirnet.github.io/weir/node/#rbac lists the rights that the check needs."
	case slices.ContainsFunc(r.Findings, func(f checks.Finding) bool { return f.Code == checks.NoRoom }):
		return "The install can evict pods from the nodes without room, so make room first. " + fits
	}
	return fits
}

func withNodeCounts(counts map[string]int) string {
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		parts = append(parts, fmt.Sprintf("%s (%s)", name, spell.Count(counts[name], "node")))
	}
	return cmp.Or(strings.Join(parts, ", "), "unknown")
}
