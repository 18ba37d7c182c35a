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
//
// # JOIN internal/service/speaker/rollcall
//
// Package rollcall asks the other speakers which addresses they announce. A node that is cut off or
// outdated needs that evidence before it gives way, and it cannot get it from the API server. So the question
// takes every way that may be left: a broadcast on each link, and datagrams to the nodes' addresses.
//
// An ARP probe would not do. It needs a broadcast for each address, and finds no node that announces by BGP.
// Nor does its answer say whether the sender is current, or only a switch that answers from its cache.
//
// A Call asks while its node stands worse than the best, or holds an address back. Only the speakers that
// stand better answer, so an outage of the API server for all causes no answers. Their equals answer too
// while the asker holds something back, or has no company. A healthy cluster sends nothing.
// The question is repeated twice a second.
//
// # Neighbours
//
// plan compares the standings and decides. neighbor carries the broadcasts, and gossip the datagrams.
//
// # Rules
//
// Messages are encrypted and authenticated by the shared key. An answer counts only if it is whole, and
// repeats the number of a recent question. Speakers up to 0.4.0 neither ask nor answer.
package gossip
