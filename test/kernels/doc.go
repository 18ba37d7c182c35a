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
// The kernels are unchanged, and the objects are adapted as in the agent. Linux 6.1 has no
// netfilter programs, so only 6.12 loads those of bpf_host.c. A program fails from 600,000
// verified instructions on: the kernel allows a million, and its patch releases count differently.
//
// # Try it
//
//	make kernels
package main
