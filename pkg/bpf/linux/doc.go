// Package linux probes the features of the running kernel, and adapts BPF objects to its verifier.
// It never reads the version number, because distributions backport features.
//
// Missing names the required features that the kernel lacks; the Has functions ask for optional
// ones. Adapt lets Linux 6.1 load the same objects as newer kernels.
//
// # Neighbours
//
// Called by datapath/loader, datapath/attach, hostpolicy and preflight.
//
// # Rules
//
// An optional feature is absent only if the kernel says so. After any other failure of its probe,
// such as a lack of rights, it counts as present, and its use reports the cause.
//
// # Try it
//
//	make kernels
package linux
