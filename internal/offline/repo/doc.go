// Package repo turns a repository into the objects that it would put into a cluster. It uses
// the libraries of kustomize and Helm, so the objects are those that these programs print.
//
// Read lists the files (scan.go) and finds the roots: the kustomizations, charts and folders
// that nothing else uses (roots.go). It renders each root, and follows the objects of Flux and
// Argo CD to local paths (cluster.go). Checkout writes a git revision into a folder.
// Propose chooses options for a repository (its roots in join.go).
// Users says what deploys each file, in all roots of the repository (users.go).
// MisspeltTests finds the tests that would not be run.
// If the user must choose among roots, those that deploy others are listed first.
//
// Propose joins two charts only if a policy of one selects a pod of the other. It excludes unused roots in testdata, and
// what fails without a sign of a policy. In a repository without git remotes, the first source URL whose path exists
// counts as its own. A field from a patch gets the line of the field around it, and a chart's object that of its kind.
// "weir policy init" warns if Flux would take .weir.yaml for a manifest and .sourceignore does not list it.
// If the only root is a chart that refuses the default version of Kubernetes, Propose chooses the newest that it accepts.
//
// Two types serve those who compare repositories. The Coverage of a result says what the rendering has seen
// (coverage.go). A Folder reads single files (folder.go), and renders charts (foldercharts.go) and
// environments (choice.go) in other ways.
//
// Propose takes folders such as tests, e2e and examples only if there is nothing else. Flux's postBuild gets its
// variables from the repository's ConfigMaps and Secrets. An ArtifactGenerator may replace or merge a chart's
// values.yaml. For Argo CD, the files .argocd-source*.yaml count, and a file with +argocd:skip-file-rendering is
// skipped. Patterns in valueFiles are expanded. The generator clusters uses the name of --destination as the server too.
//
// A warning names the files of tools that are not run, such as helmfile. Another warning says that every selector of an
// ApplicationSet matches if the cluster's labels are not known. Every namespace except default is assumed to be younger
// than Kyverno's rules, so default gets their policies only with generateExisting.
//
// # Neighbours
//
// cli/internal/workspace calls it, and gives the documents to pkg/filesource. The agent must not link it.
// internal/offline/changes compares two of its results.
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
