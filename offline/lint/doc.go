// Package lint finds parts of a policy that are valid but probably not intended: traps of
// the dialects, and rules that never decide.
//
// # What
//
// Run takes decoded policy objects and the known pods, namespaces and nodes. It returns
// Findings: each has a code of Codes, the place, the reason and a fix. There are four
// kinds of checks: of the text (WL1..), of the selection among the known pods (WL2..),
// of rules against each other (WL3..), and of risks and costs (WL4..). A code has a
// Severity; notes do not fail a run.
//
// # Neighbours
//
// policy/k8s decodes and translates, offline/simulate gives identities, policy
// says which rule decides. "weir policy lint" prints; docs/lint.md lists the codes.
//
// # Rules
//
// Pure. A code never changes its meaning. One cause is one finding. Package policy finds
// the rule that decides; this package never computes it. A rule counts as shadowed only
// if it decides nothing, neither for the known pods nor for invented pods that have
// exactly the labels of some selector. Checks that need pods are skipped if none are
// known. The annotation weir/lint-ignore of an object lists codes that are not reported
// for it.
//
// # Try it
//
//	go test ./offline/lint
package lint
