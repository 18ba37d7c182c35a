// Package ci is the gate: it judges a change of policies in steps, and reports what each step found. A step that
// passes claims only what it has seen, so input that may hold a policy and was not read stops the gate.
//
// Run takes the two sides of a change through these steps, each of which has its own file:
//
//	validate  Is HEAD valid? If not, the next four are skipped.
//	lint      Has HEAD a probable mistake?
//	test      Does HEAD meet its PolicyTests?
//	diff      Which verdicts differ between BASE and HEAD, and which changes could not be compared?
//	replay    Does HEAD cut a recorded connection? Only with Rules.Replay.
//	others    validate, lint and diff for the other environments that the change touches, if there are any.
//	settings  Does the change weaken .weir.yaml? Only if it edits that file.
//
// With Rules.NewOnly, the first three only count what BASE has too. Lint, Compare and Account also serve the
// commands that run one check alone.
//
// The notes about expectations that a change removes say which of them HEAD does not meet.
// If some input was not read, diff still shows the differences that it found. The step settings lists each edited key.
//
// The step diff calls a change uncertain if a made-up pod gains or loses a rule that no other implies, if labels move a
// pod or a namespace into or out of a rule, or if the rule names a Service or CIDR group that was not read.
// If an unchanged rule hides the change of a chart that is not deployed, only the changed rules are compared.
//
// If such a chart's policy is refused, or no verdict differs, its changed fields are listed. The filters --pod, --to
// and --port do not hide a changed rule whose Service or CIDR group was not read. An uncertain change whose rules also
// cause a reported one stands below that, as "also for pods that were not read".
//
// # Neighbours
//
// cli/internal/workspace reads the sides. cli/cmd fills the Rules from flags, and writes the Report as text, JUnit,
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
