package cell

import (
	"github.com/weirnet/weir/pkg/chained"
	"github.com/weirnet/weir/pkg/endpointmanager"
	policyapi "github.com/weirnet/weir/pkg/policy/api"
)

// auditedNamespaces returns the namespaces that have an endpoint in audit.
func auditedNamespaces(endpoints *endpointmanager.Manager) map[string]bool {
	out := map[string]bool{}
	for _, e := range endpoints.List() {
		if row := e.Row(); row.SettingsInForce().Audit {
			out[row.Pod.Namespace] = true
		}
	}
	return out
}

// withoutAudited reduces the versions of the policies in the kernel to those that drop packets. A pod
// may still be audited against the settings.
func withoutAudited(versions map[string]string, s chained.Settings, audited map[string]bool) map[string]string {
	if s.Mode == chained.Enforce && len(audited) == 0 {
		return versions
	}
	out := map[string]string{chained.AuditKey: "true"}
	for _, namespace := range s.Enforced() {
		if version := versions[policyapi.KindNamespaced]; version != "" && !audited[namespace] {
			out[chained.NamespaceKey(policyapi.KindNamespaced, namespace)] = version
		}
	}
	return out
}
