package main

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// The shapes of a repository.
const (
	plain         = "plain"         // a file for each workload
	kustomization = "kustomization" // the same files, which one Kustomization of Flux deploys
	overlays      = "overlays"      // a base for each team, with the overlays dev and prod
	charts        = "charts"        // a chart for each team
	oneNamespace  = "one-namespace" // plain files, with all teams in one namespace
	manyPeers     = "many-peers"    // plain files, and a rule with one peer for each workload
)

var allShapes = []string{plain, kustomization, overlays, charts, oneNamespace, manyPeers}

const fluxSpec = "spec:\n  path: ./apps\n  prune: true\n  sourceRef: {kind: GitRepository, name: flux-system}\n"

// input is a directory for the commands to run in. It has the history, and three versions of the repository:
// base, head with one more policy, and bare without any policy.
type input struct {
	*estate
	dir   string
	shape string
}

func writeInput(dir, shape string, workloads int) (input, error) {
	in := input{newEstate(workloads, shape == oneNamespace), dir, shape}

	first := in.teams[0].web()
	opening := networkPolicy(first.namespace, "opening", "  podSelector:\n    matchLabels: {app: "+first.name+"}\n  ingress: [{}]\n")
	head, bare := in.objects(), in.objects()
	head[in.teams[0].name+"/opening.yaml"] = []object{opening}
	for name, objects := range bare {
		bare[name] = slices.DeleteFunc(objects, object.isPolicy)
	}

	var record bytes.Buffer
	if err := in.history(time.Now()).Write(&record); err != nil {
		return in, err
	}

	files := map[string]string{"history.jsonl": record.String(), "draft.yaml": opening.text, "cilium.yaml": "routingMode: tunnel\n"}
	for version, objects := range map[string]map[string][]object{"base": in.objects(), "head": head, "bare": bare} {
		for name, text := range in.repository(objects) {
			files[path.Join(version, name)] = text
		}
	}

	// A kept directory has what the commands of the last run wrote.
	if err := os.RemoveAll(dir); err != nil {
		return in, err
	}
	for name, text := range files {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o750); err != nil {
			return in, err
		}
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			return in, err
		}
	}
	return in, nil
}

// objects returns the objects of each file. Each team has a directory, and so has the platform.
func (in input) objects() map[string][]object {
	files := map[string][]object{}
	for _, w := range []*workload{in.dns, in.scraper, in.gateway} {
		files["platform/"+w.name+".yaml"] = append(w.manifests(), newObject("v1", "Namespace", "", w.namespace, ""))
	}
	if in.shape == manyPeers {
		files["platform/scrapes.yaml"] = []object{in.scrapes()}
	}

	for i, t := range in.teams {
		if i == 0 || in.shape != oneNamespace {
			files[t.name+"/namespace.yaml"] = in.baseline(t.web().namespace)
		}
		for _, w := range t.workloads {
			files[t.name+"/"+w.name+".yaml"] = append(w.manifests(), w.policies()...)
		}
	}
	return files
}

// repository lays the files out in the shape, and adds the tests.
func (in input) repository(objects map[string][]object) map[string]string {
	files := map[string]string{".git/description": "It marks the top of the repository.\n"}
	for _, t := range in.teams {
		files["tests/"+t.name+"_test.yaml"] = t.test().text
	}

	below := map[string]string{overlays: "base", charts: "templates"}[in.shape]
	byApp := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(objects)) {
		var texts []string
		for _, o := range objects[name] {
			texts = append(texts, o.text)
		}
		if app, file, _ := strings.Cut(name, "/"); len(texts) > 0 {
			files[path.Join("apps", app, below, file)] = strings.Join(texts, "---\n")
			byApp[app] = append(byApp[app], file)
		}
	}

	var roots []string
	for _, app := range slices.Sorted(maps.Keys(byApp)) {
		dir := "apps/" + app
		switch in.shape {
		case overlays:
			files[dir+"/base/kustomization.yaml"] = "resources: [" + strings.Join(byApp[app], ", ") + "]\n"
			for _, stage := range []string{"dev", "prod"} {
				files[dir+"/"+stage+"/kustomization.yaml"] = "resources: [../base]\ncommonAnnotations: {stage: " + stage + "}\n"
			}
			roots = append(roots, dir+"/prod")
		case charts:
			files[dir+"/Chart.yaml"] = fmt.Sprintf("apiVersion: v2\nname: %s\nversion: 1.0.0\n", app)
			roots = append(roots, dir)
		}
	}

	if roots != nil {
		files[".weir.yaml"] = "root: [" + strings.Join(roots, ", ") + "]\n"
	}
	if in.shape == kustomization {
		files["clusters/prod/apps.yaml"] = newObject("kustomize.toolkit.fluxcd.io/v1", "Kustomization", "flux-system", "apps", fluxSpec).text
	}
	return files
}

// expand fills in the variables of a case.
func (in input) expand(text string) string {
	t := in.teams[0]
	values := map[string]string{
		"web":       t.web().String(),
		"db":        t.db().String(),
		"namespace": t.web().namespace,
		"policy":    "NetworkPolicy/" + t.db().namespace + "/" + t.db().name,
	}
	return os.Expand(text, func(name string) string { return values[name] })
}
