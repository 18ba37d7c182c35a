// Command helm renders a chart with Helm's own engine and prints it in the
// order and form of "helm template RELEASE CHART --namespace NAMESPACE".
//
// It is a module of its own, so that Weir does not depend on Helm.
package main

import (
	"fmt"
	"log"
	"maps"
	"os"
	"path"

	"helm.sh/helm/v3/pkg/chart/loader"
	"helm.sh/helm/v3/pkg/chartutil"
	"helm.sh/helm/v3/pkg/engine"
	"helm.sh/helm/v3/pkg/releaseutil"
)

func main() {
	if len(os.Args) != 4 {
		log.Fatal("the form is: helm RELEASE CHART NAMESPACE")
	}
	if err := render(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		log.Fatalf("rendering %s: %v", os.Args[2], err)
	}
}

func render(release, dir, namespace string) error {
	chart, err := loader.Load(dir)
	if err != nil {
		return err
	}
	values, err := chartutil.ToRenderValues(chart, nil, chartutil.ReleaseOptions{Name: release, Namespace: namespace, Revision: 1, IsInstall: true}, nil)
	if err != nil {
		return err
	}
	files, err := engine.Render(chart, values)
	if err != nil {
		return err
	}
	maps.DeleteFunc(files, func(name, _ string) bool { return path.Base(name) == "NOTES.txt" })
	hooks, manifests, err := releaseutil.SortManifests(files, nil, releaseutil.InstallOrder)
	if err != nil {
		return err
	}
	const document = "---\n# Source: %s\n%s\n"
	for _, m := range manifests {
		fmt.Printf(document, m.Name, m.Content)
	}
	for _, h := range hooks {
		fmt.Printf(document, h.Path, h.Manifest)
	}
	return nil
}
