// Package ci is the gate: it says which rules a change adds and removes, and gives verdicts as the evidence.
// Rules need no pods and no rendering, so there is an answer even where a step cannot run (rules.go). A step that
// passes claims only what it has seen.
//
// Run takes the two sides of a change through these steps, each of which has its own file:
//
//	validate  Is HEAD valid? If not, the next four are skipped.
//	lint      Has HEAD a probable mistake?
//	test      Does HEAD meet its PolicyTests?
//	diff      Which verdicts differ between BASE and HEAD, and which changes could not be compared?
//	replay    Does HEAD cut a recorded connection? Only with Rules.Replay.
//	calls     Does the change add a route or a configured call that the policies deny? Only if it does.
//	others    validate, lint and diff for the other environments that the change touches, if there are any.
//	settings  Does the change weaken .weir.yaml? Only if it edits that file.
//
// With Rules.NewOnly, the first three only count what BASE has too. Lint, Compare and Account also serve the
// commands that run one check alone.
//
// # Neighbours
//
// offline/workspace reads the sides. cli/cmd fills the Rules from flags, and writes the Report as text, JUnit,
// SARIF or Markdown.
//
// # Rules
//
// The package knows no flag library, and prints nothing. A step that cannot do its work has the result Error;
// Run itself does not fail.
//
// # Try it
//
//	bin/weir policy ci examples/ci/base examples/ci/red
package ci
