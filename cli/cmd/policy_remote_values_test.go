package cmd

import (
	"fmt"
	"testing"
)

func TestTheGateComparesTheValuesThatARemoteChartGets(t *testing.T) {
	const on, off = "{networkPolicy: {enabled: true}}", "{networkPolicy: {enabled: false}}"
	application := func(helm string) tree {
		return tree{"app.yaml": `{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: shop},
  spec: {source: {repoURL: "https://charts.example.com", chart: shop, targetRevision: 1.0.0, helm: {` + helm + `}}}}`}
	}
	release := func(first, second, inline string) tree {
		return tree{"app.yaml": fmt.Sprintf(`{apiVersion: helm.toolkit.fluxcd.io/v2, kind: HelmRelease, metadata: {name: shop},
  spec: {chartRef: {kind: OCIRepository, name: shop}, values: %s,
    valuesFrom: [{kind: ConfigMap, name: v, valuesKey: %s}, {kind: ConfigMap, name: v, valuesKey: %s}]}}
---
{apiVersion: v1, kind: ConfigMap, metadata: {name: v}, data: {open: %q, closed: %q}}`, inline, first, second, off, on)}
	}
	kustomization := func(merge string) tree {
		return tree{"shop/values.yaml": off, "shop/kustomization.yaml": `helmCharts: [{name: shop, repo: "https://charts.example.com", version: 1.0.0,
  valuesFile: values.yaml, valuesInline: ` + on + `, valuesMerge: ` + merge + `}]`}
	}
	text := fmt.Sprintf("values: %q", on)

	for name, c := range map[string]struct {
		old, now      tree
		changesPolicy bool
	}{
		"valuesObject replaces values": {application(text), application(text + ", valuesObject: {tag: b}"), true},
		"a parameter wins":             {application(text), application(text + ", parameters: [{name: networkPolicy.enabled, value: 'false'}]"), true},
		"another order of valuesFrom":  {release("open", "closed", "{}"), release("closed", "open", "{}"), true},
		"a null removes a default":     {release("open", "closed", "{}"), release("open", "closed", "{networkPolicy: {egress: null}}"), true},
		"another valuesMerge":          {kustomization("override"), kustomization("merge"), true},

		"the same values as an object": {application(text), application("valuesObject: {tag: b, networkPolicy: {enabled: true}}"), false},
		"inline values win anyway":     {release("open", "closed", on), release("closed", "open", on), false},
		"the file loses anyway":        {kustomization("override"), kustomization("replace"), false},
	} {
		t.Run(name, func(t *testing.T) {
			base := guardedDB
			for file, content := range c.old {
				base = base.with(file, content)
			}
			inChange(t, base, c.now)

			if c.changesPolicy {
				policySays(t, "ci base head", exitFailed, "is remote, and changes", "networkPolicy.e")
			} else {
				policySays(t, "ci base head", exitOK)
			}
		})
	}
}
