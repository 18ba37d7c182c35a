// Package encryption tests encryption with real agents, real WireGuard and a capture of the wire.
//
// Every sender puts one known string into its packets, and a packet socket on the nodes' switch looks
// for it. A control run without encryption must find it on each of the same ways.
//
// # Neighbours
//
// test/box starts the nodes, with wireguard-go if the kernel has no WireGuard. The guests of
// test/machines repeat a capture and a rotation with the kernel's device.
//
// # Rules
//
// Loss is counted, never timed. WEIR_SOAK=1 adds the second outer family to all tests, and the other stores.
package encryption
