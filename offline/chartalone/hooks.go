package chartalone

import (
	"slices"
	"strings"
)

const (
	helmHook      = "helm.sh/hook"
	argoHook      = "argocd.argoproj.io/hook"
	deletePolicy  = "-delete-policy" // follows the key of a hook
	fluxApply     = "kustomize.toolkit.fluxcd.io/ssa"
	fluxReconcile = "kustomize.toolkit.fluxcd.io/reconcile"
)

// InstallRules returns the marks that make Helm, Argo CD or Flux install an object only at certain times, or never.
// Only Flux looks at labels too.
func InstallRules(annotations, labels map[string]string) map[string]string {
	rules := map[string]string{}
	for _, hook := range []string{helmHook, argoHook} {
		if annotations[hook] != "" {
			rules[hook] = annotations[hook]
			rules[hook+deletePolicy] = annotations[hook+deletePolicy]
		}
	}
	for key, never := range map[string]string{fluxApply: "ignore", fluxReconcile: "disabled"} {
		if strings.EqualFold(annotations[key], never) || strings.EqualFold(labels[key], never) {
			rules[key] = never
		}
	}
	return rules
}

// MayBeAbsent reports whether the cluster can lack an object with these annotations and labels after a successful installation.
func MayBeAbsent(annotations, labels map[string]string) bool {
	lasting := []string{"pre-install", "post-install", "PreSync", "Sync", "PostSync"}
	lasts := func(event string) bool { return slices.Contains(lasting, strings.TrimSpace(event)) }

	for key, value := range InstallRules(annotations, labels) {
		if strings.HasSuffix(key, deletePolicy) {
			if strings.Contains(strings.ToLower(value), "succeeded") {
				return true
			}
		} else if !slices.ContainsFunc(strings.Split(value, ","), lasts) {
			return true
		}
	}
	return false
}

func namesHook(line string) bool {
	return strings.Contains(line, helmHook) || strings.Contains(line, argoHook)
}
