package cmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/cli/mesh"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/spell"
)

// joinReport is the result of a join.
type joinReport struct {
	*mesh.Plan
	Changes []mesh.JoinChange `json:"changes"`
	// NotCompared says why Changes may be incomplete.
	NotCompared string   `json:"notCompared,omitempty"`
	Joined      bool     `json:"joined"`
	Problems    []string `json:"problems,omitempty"`  // after the join
	Unchecked   []string `json:"unchecked,omitempty"` // what could be wrong without showing in Problems
}

// previewJoin changes nothing, and tells the user what a join would change.
func (a *app) previewJoin(ctx context.Context, first, second mesh.Cluster) (joinReport, error) {
	plan, err := mesh.Prepare(ctx, first, second)
	if err != nil {
		return joinReport{}, err
	}

	report := joinReport{Plan: plan, Changes: []mesh.JoinChange{}}
	if plan.AddsPods() || plan.AddsNames() {
		report.compare(ctx, [2]mesh.Cluster{first, second})
	}
	for _, line := range report.preview() {
		a.say(line)
	}
	return report, nil
}

// compare finds the verdicts that the join changes.
func (r *joinReport) compare(ctx context.Context, clusters [2]mesh.Cluster) {
	var both [2]mesh.JoinSide
	var gaps []string
	for i, m := range r.Members {
		cluster, unread, err := readMeshCluster(ctx, clusters[i].API, m.Name, r.Settings(i))
		if err != nil {
			r.NotCompared = err.Error()
			return
		}
		gaps = append(gaps, unread...)

		cluster.PodCIDRs = m.PodCIDRs
		cluster.Joined = !r.AddsPods()
		both[i] = cluster
	}

	preview, err := mesh.PreviewJoin(both[0], both[1])
	if err != nil {
		gaps = append(gaps, err.Error())
	}
	r.Changes = append(r.Changes, preview.Changes...)
	r.Notes = append(r.Notes, preview.Notes...)
	r.NotCompared = strings.Join(gaps, "; ")
}

// readMeshCluster returns what decides the verdicts of a cluster. gaps names the parts that cannot be read.
func readMeshCluster(ctx context.Context, api *kubeclient.Client, name string, settings map[string]string) (_ mesh.JoinSide, gaps []string, _ error) {
	objects, unread, err := api.Objects(ctx)
	if err != nil {
		return mesh.JoinSide{}, nil, fmt.Errorf("read %s: %w", name, err)
	}
	for _, u := range unread {
		gaps = append(gaps, name+": "+u.String())
	}

	exports, err := mesh.Exports(ctx, api)
	if err != nil {
		gaps = append(gaps, name+": list the ServiceExports: "+err.Error())
	}
	enforcement, err := types.ParseMode(settings["policy-enforcement"])
	if err != nil {
		gaps = append(gaps, name+": "+err.Error())
	}

	return mesh.JoinSide{
		Name:            name,
		OwnName:         settings["cluster-name"],
		IngressPods:     settings["ingress-pods"],
		Enforcement:     enforcement,
		Objects:         objects,
		Exports:         exports,
		Masquerades:     settings["masquerade"] != "off",
		ServesNodePorts: settings["kube-proxy-replacement"] == "full",
	}, gaps, nil
}

// preview returns the lines that a user sees before the question.
func (r *joinReport) preview() []string {
	lines := []string{r.Members[0].String(), r.Members[1].String()}
	for _, note := range r.Notes {
		lines = append(lines, "note: "+note)
	}

	for i, m := range r.Members {
		if m.Replaces {
			lines = append(lines, fmt.Sprintf("%s knows another cluster as %s; the one of the context %q replaces it, and its pods get what policies allow %[2]s",
				r.Members[1-i].Name, m.Name, m.Context))
		}
	}

	switch {
	case len(r.Changes) > 0:
		lines = append(lines, "the join changes "+spell.Count(len(r.Changes), "verdict")+":")
	case !r.AddsPods():
		lines = append(lines, "the clusters are joined already, with these pod CIDRs")
	case r.NotCompared == "":
		lines = append(lines, "the join changes no verdict of the present pods and workloads")
	}
	for _, change := range r.Changes {
		lines = append(lines, "  "+change.String())
	}

	if r.NotCompared != "" {
		lines = append(lines, "not all verdicts could be compared, so the join may widen policies: "+r.NotCompared)
	}
	return lines
}
