// Package install has the files that install Weir, and their tests.
//
// # What
//
// chart/ is the Helm chart. weir.yaml is the chart with its default values, for kubectl. allow-all.yaml is the emergency switch.
// image.sh packs the image ("make image").
// package.sh packs the Debian or RPM package from nfpm.yaml and debian/ ("make package"), and release.sh all files
// of a release ("make release"), from the clean tree of source.sh and the Debian files of pinned.sh. oci/ writes the archives of both images.
// licenses.sh collects the licences for all of them. publish.sh pushes a release to a registry ("make publish"), and site.sh builds the manual ("make docs").
// go.sh, debs.sh and tool.sh install Go, Debian packages and build tools ("make deps").
//
// An upgrade reads the installed identity store and routing from the ConfigMap weir. A rendering that cannot read the cluster
// may be applied by any tool, so it has no hook.
//
// # Neighbours
//
// docs/kubernetes.md explains them. test/kube installs both on a real kubelet.
// That page also explains the package. test/ops starts it by systemd, and the image by runc.
//
// # Rules
//
// weir.yaml, docs/helm-values.md and the names of settings in the schema are generated.
// All values of the chart are in its schema; other settings go through agent.settings. chart/templates/_check.tpl refuses
// those that the agent would refuse.
// The chart has no CRDs: the operator installs them. The agent may write only Events, Weir's own kinds and the ConfigMap weir-routing.
//
// # Try it
//
//	go test ./install
package install

//go:generate go test -run IsCurrent . -update
