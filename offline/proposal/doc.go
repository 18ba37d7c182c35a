// Package proposal decides where suggested rules go, holds the policies as a reviewer gets them, and writes them as
// YAML. offline/suggest and offline/denials make the rules. "weir policy suggest" prints the result, or has
// offline/amend edit the files.
//
// A Proposal has one policy for each workload, with a comment for each rule. A policy of an earlier run is marked as
// kept, and tells which of its rules are new.
//
// # The kind of a new rule
//
// Every command that adds a rule to existing policies asks this package for its place and kind (placement.go): a later
// suggestion, --denied, --configured, learn, and the UI.
//
// Many plugins enforce NetworkPolicies beside Weir, and ignore Cilium's kinds. For them, a new NetworkPolicy cuts all
// other calls of a pod that no NetworkPolicy has isolated yet. And where one has, a rule of another kind does not help.
// So the kind follows from the present policies alone, and the decision needs no knowledge of the plugin:
//
//	NetworkPolicies isolate the pod   the rule is a NetworkPolicy's, which both engines read
//	none does                         the rule is a CiliumNetworkPolicy's, which isolates no further pod
//
// A new NetworkPolicy selects no more than one that isolates already. So it cuts nothing, also for pods that are not
// known. But it goes on isolating when the other one is deleted. So an annotation marks it as a supplement, and
// Leftovers finds it then.
//
// # Rules
//
// The package is pure. The texts are in the form of "weir policy fmt". A policy holds no time, so the same record gives
// the same text.
package proposal
