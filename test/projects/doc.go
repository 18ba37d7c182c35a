// Package projects runs the offline commands on manifests like those of public projects.
//
// # What
//
// Each folder of testdata is a small copy, written for this test, of the manifests or the
// chart of one project. It has the shapes and oddities of the original, which a comment
// names. The test runs validate, table, explain, lint and fmt on it, and diff against a
// changed copy.
//
// # Neighbours
//
// cli/cmd has the commands. offline/repo renders the charts.
//
// # Rules
//
// Derive expected verdicts by hand from the policies; never copy them from the output.
//
// # Try it
//
//	go test ./test/projects
//	go run ./cmd/weir policy table test/projects/testdata/online-boutique
package projects
