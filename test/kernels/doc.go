// Command kernels loads every built-in BPF program, as the first process of an emulated machine.
//
// # What
//
// The verifier of an older kernel refuses programs that a newer one accepts. boot.sh starts
// the older kernels of Debian in QEMU, and this command shows each program to their verifiers.
// It sends no packets.
//
// # Neighbours
//
// Called by boot.sh, which "make kernels" and CI call; it reads bpf.Objects.
//
// # Rules
//
// Weir needs Linux 6.6, which Debian does not have. Linux 6.1 stands in for it, with one
// change that boot.sh describes. Linux 6.1 has no netfilter programs, so only 6.12 loads
// those of bpf_host.c. Debian 13 has no Linux 6.1; there only 6.12 is tested.
//
// # Try it
//
//	make kernels
package main
