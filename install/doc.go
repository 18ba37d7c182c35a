// Package install has the files that install Weir on Kubernetes, and their tests.
//
// # What
//
// chart/ is the Helm chart. weir.yaml is the chart with its default values, for kubectl. image.sh packs the image ("make image").
//
// # Neighbours
//
// docs/kubernetes.md explains them. test/kube installs both on a real kubelet.
//
// # Rules
//
// weir.yaml is generated. The chart has at most 40 values, all in its schema; other settings go through agent.settings.
// The chart has no CRDs: the operator installs them. The agent may not write to the API server.
//
// # Try it
//
//	go test ./install
package install

//go:generate go test -run TestTheManifestIsCurrent . -update
