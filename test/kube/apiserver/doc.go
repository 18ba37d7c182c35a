// Package apiserver runs a real etcd and kube-apiserver for a test.
//
// # What
//
// Start runs both in a network namespace, with RBAC, and stops them at the end of the test. The test can stop and
// resume them, go back to a snapshot of etcd, and get a kubeconfig for any user. No controller runs: a deleted
// namespace stays, and Services get no EndpointSlices.
//
// # Neighbours
//
// test/kube adds the controllers and a kubelet. "make deps" installs the programs, by test/kube/programs.sh.
//
// # Rules
//
// The test function calls testutils.Kernel(t, apiserver.Needs()...) first. The ports are the usual ones, so a namespace
// has room for one server. A start takes some seconds of CPU: let many checks share it.
//
// # Try it
//
//	make deps && go test ./test/kube/apiserver
package apiserver
