// Package chartalone judges the change of a Helm chart that no deployed rendering covers. It reads the parse trees
// of the templates, because a chart that fails, or has its policies switched off, prints nothing that could be compared.
//
// Judge takes both sides of a chart through these steps, for each template:
//
//	walk.go     cuts the template into pieces, with the definitions that it includes
//	flow.go     follows values and files to the pieces that read them
//	unit.go     keeps the pieces that can affect a policy, or a label of a pod
//	change.go   finds the pieces whose text or values differ
//	judge.go    drops those that ran in a deployed rendering, and new options that nobody uses (options.go)
//	trials.go   decides what must run, so that each of the others takes effect (and published.go)
//	solve.go    searches for the values under which it does (switches.go)
//	variants.go lets Helm render the whole chart with these values
//
// For an edit without such values, the template is judged alone:
//
//	explain.go  forces the branches around it
//	run.go      renders the template, with a stand-in for each action that fails
//	standin.go  gives each stand-in the form that its key needs
//
// That is needed for conditions on lookup or on the history of the release, for remote libraries, and for a chart that
// is installed with unknown values. The functions required and fail are ignored. Comments do not count as a change, nor
// do the labels and annotations of a policy, except those of hooks. A pod's serviceAccountName counts like a label.
//
// Policies renders one side in the same way, for commands that compare nothing.
// defaultdeny.go prepares the comparison of a deployed chart under the default deny of another.
// That is a policy of Kubernetes, Cilium or Calico that isolates all pods of a namespace in one direction. Both sides
// get a default deny for that direction, and the result names the template that has it.
//
// A deployed rendering shows only the first installation into an empty cluster. It also misses a changed default that
// --set hides, and a changed condition whose default values take the same branch as before. A subchart gets its values
// through its parent, under each alias. The stand-in for a list of rules or peers is one entry that selects a stand-in
// label, and that for a CIDR has the length that the template gives.
// The history of a release is IsInstall, IsUpgrade and Revision of .Release. Values, .Chart, .Files and the texts given
// to tpl are followed through variables, with, range and the arguments of include.
// A deployed rendering does not cover a policy that the chart passes on as text, as in the values of another release.
//
// # Neighbours
//
// internal/offline/repo loads the charts, and internal/offline/changes chooses those to judge.
// cli/internal/ci puts the rendered policies into words.
//
// # Rules
//
// The solver only proposes values. They count if Helm prints the same rules with them.
// A rendering with forced branches explains a change, but never clears it.
// A stand-in depends on the text of its action alone, so it is equal on both sides.
//
// Helm's engine parses all templates of a chart at each call, and cannot force a branch. Single templates
// therefore run on text/template, but Helm makes the objects that they see.
//
// # Try it
//
//	bin/weir policy table --alone test/projects/testdata/loki
package chartalone
