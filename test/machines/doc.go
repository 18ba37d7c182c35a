// Package machines runs Weir on stock Debian kernels in QEMU. It uses software emulation,
// so it needs neither KVM nor a cloud, and tests function but never speed.
//
// StartGuest boots a guest from the parts that debian.sh caches. A small guest has no systemd,
// and runs kernel tests that the host has compiled; see runInside. A full guest has systemd,
// and test/kube joins it to a cluster by kubeadm.
//
// # Neighbours
//
// The package inside has the tests for small guests. test/kernels uses the same kernels.
//
// # Rules
//
// The tests have the build tag "machines". QEMU runs in a network namespace of the test,
// which has no route out. WEIR_TIMEOUT_FACTOR multiplies the time limits, for a slow host.
//
// # Try it
//
//	make machines
package machines
