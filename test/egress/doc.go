// Package egress tests the egress gateway with real agents and real packets.
//
// The judge is an outside host that records the source of every packet. It must see no wrong one while
// pods start, policies change, objects of the kernel are deleted, agents stop and nodes boot. A control
// without a policy shows that it would.
//
// # Neighbours
//
// test/box starts the nodes, with wireguard-go if the kernel has no WireGuard.
//
// # Rules
//
// WEIR_SOAK=1 adds the tunnel, encryption, the API server, the other values of outside-traffic, and
// the long steps.
package egress
