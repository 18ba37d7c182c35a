// Package repo turns a repository into the objects that it would put into a cluster. It uses
// the libraries of kustomize and Helm, so the objects are those that these programs print.
//
// Read lists the files (scan.go) and finds the roots: the kustomizations, charts and folders
// that nothing else uses (roots.go). It renders each root, and follows the objects of Flux and
// Argo CD to local paths (cluster.go). A long kustomization is built in parts (parts.go).
// Checkout writes a git revision into a folder.
// Propose chooses options for a repository (its roots in join.go).
// Users says what deploys each file, in all roots of the repository (users.go).
// MisspeltTests finds the tests that would not be run.
//
// Two types serve those who compare repositories. The Coverage of a result says what the rendering has seen
// (coverage.go). A Folder reads single files (folder.go), and renders charts (foldercharts.go) and
// environments (choice.go) in other ways.
//
// # Neighbours
//
// offline/workspace calls it, and gives the documents to offline/folder. The agent must not link it.
// offline/changes compares two of its results.
//
// # Rules
//
// Nothing is fetched, and no program of the repository is run; the caller may bring the output of one (output.go).
// Every file is read by tree.read, which stays inside the repository. Whatever could hold a policy and is left out
// becomes a Gap. So does each field of Flux or Argo CD that fields.yaml does not list.
//
// # Try it
//
//	bin/weir policy table test/projects/testdata/loki
package repo
