package chained

// AuditKey is in spec.policies of a WeirNode whose agent does not enforce all namespaces. The kinds are
// missing then, so an operator that does not know this key counts the node as not enforcing.
const AuditKey = "Audit"

// NamespaceKey is the key in spec.policies of such a WeirNode for a namespace that it enforces.
func NamespaceKey(kind, namespace string) string { return kind + "/" + namespace }

// LookupHint ends the rule of a disruption whose verdict may depend on a DNS name. Agents list open connections by
// address, so the CLI judges these again with the names of the history.
const LookupHint = "toFQDNs counts only after a lookup through the proxy, so set chained-audit-proxy and restart the pod first"
