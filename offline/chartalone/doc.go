// Package chartalone judges the change of a Helm chart that no deployed rendering covers. It reads the parse trees
// of the templates, because a chart that fails, or has its policies switched off, prints nothing that could be compared.
//
// Judge finds the edits that can affect a policy or a pod's labels, and searches for values under which they run. Helm
// then renders both sides with these, so the answer is exact:
//
//	walk.go, flow.go, unit.go        cut each template into pieces, and follow the values to those that read them
//	change.go, judge.go              keep the pieces that differ, and that no deployed rendering has run
//	trials.go, solve.go, variants.go find the values, and let Helm render
//
// Without such values, as for a condition on lookup, the template is judged alone: explain.go forces the branches around
// the edit, and run.go renders with a stand-in for each action that fails. Policies does the same for one side.
//
// # Neighbours
//
// offline/repo loads the charts, and offline/changes chooses those to judge.
//
// # Rules
//
// The package is complete. A template that it cannot render is shown as the difference of its text.
// The solver only proposes values. They count if Helm prints the same rules with them.
// A rendering with forced branches explains a change, but never clears it.
// A stand-in depends on the text of its action alone, so it is equal on both sides.
// Helm's engine cannot force a branch, so single templates run on text/template. Helm makes the objects that they see.
//
// # Try it
//
//	bin/weir policy table --alone test/projects/testdata/loki
package chartalone
