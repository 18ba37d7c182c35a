// Package otherengine describes a network plugin that enforces NetworkPolicies beside Weir, as those of k3s, kind,
// RKE2 and Calico do.
//
// Such an engine ignores Cilium's kinds and knows no audit mode. So a call needs two verdicts: Weir's, and that of the
// kinds that the engine reads: NetworkPolicies, and in some versions the Admin and Baseline tiers. The second verdict is
// computed by the same resolver, from fewer policies.
//
// # Neighbours
//
// cli/checks finds the engine. pkg/policy adds its verdict to a subject that names it.
// offline/staged corrects a record by it, and offline/proposal gives new rules a kind that it reads.
package otherengine
