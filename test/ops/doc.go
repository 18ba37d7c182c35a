// Package ops tests the operation of a node: package, image, preflight, logs and sysdump.
//
// # What
//
// Each test gets a machine (testdata/boot.sh): an overlay of the root file system in new
// namespaces, with a real systemd as process 1. So dpkg, runc and the agent use their default
// paths. fresh.sh ("make fresh") tries the README on a bare Debian.
//
// # Neighbours
//
// It tests install/ and the commands of docs/kubernetes.md. test/box starts the containers.
//
// # Rules
//
// The machine's systemd sees none of the host's units, devices or cgroups, and can change only
// the sysctls of its own network namespace.
//
// # Try it
//
//	make build && sudo go test ./test/ops
package ops
