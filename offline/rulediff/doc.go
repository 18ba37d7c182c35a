// Package rulediff says which rules a change adds and removes. That needs no pods, so it answers where verdicts cannot.
//
// A rule is cut into clauses of one peer and one port. The clauses that only one side has are then joined again, so
// a rule that was merely split or moved is no change. They come from the best source that there is:
//
//	policies that were read   offline/simulate cuts them, and calls Join
//	any YAML                  ByShape finds rules under any key, by the fields that they have
//	a template or a program   ByText gives the lines that differ
//
// # Rules
//
// A change "adds" or "removes". Whether it allows more depends on the other policies, so only verdicts say that.
package rulediff
