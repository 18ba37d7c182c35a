// Package gossip tells which speakers live. It uses memberlist, because Leases would fail with the API
// server.
//
// A Group joins the expected nodes, and carries a plan.Member for each. It also carries the
// datagrams of the roll call.
//
// # Neighbours
//
// The package speaker chooses the owners of addresses among the members.
//
// # Rules
//
// All messages are encrypted and authenticated by the shared key.
//
// # Try it
//
//	make e2e SUBJECT=services RUN=Speaker
package gossip
