// Package proxynet makes the network namespace of the proxy and connects it to the node.
//
// # What
//
// One veth leads into the namespace. Every packet that enters by it is local there, and a
// program gives it to a listener. All that the proxy sends leaves by the same veth.
//
// # Neighbours
//
// pkg/proxy calls it with the programs of loader.Proxy.
//
// # Rules
//
// The node is the network namespace of the calling thread. The veth comes up only after its
// program is attached. Ensure may be repeated, and repairs a deleted veth.
//
// # After a restart
//
// A bind mount keeps the namespace, a pin keeps the program inside it. If the mount is gone,
// everything is made anew.
//
// # Try it
//
//	make build && go test ./test/l7
package proxynet
