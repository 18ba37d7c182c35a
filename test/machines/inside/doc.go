// Package inside has the test that runs in a small guest: examples/shop on two nodes with real network cards.
//
// The nodes n1 and n2 are those of a lab. Cables through QEMU and the host replace their veth
// links: cable N joins the cards nodeN and switchN. n1 gets each kind of uplink in turn.
//
// # Neighbours
//
// test/machines compiles the test, boots the guest and names the cards.
//
// # Rules
//
// An agent starts slowly in an emulator, so all steps share one lab. Nothing takes it down,
// because the guest is thrown away. Allowed traffic is tried until it passes; denied traffic
// that passes fails the test at once.
//
// # Try it
//
//	make small-machines GUEST=6.12-amd64
package inside
