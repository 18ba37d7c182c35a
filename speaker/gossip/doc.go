// Package gossip tells which speakers live, and which addresses they announce, without the API server. speaker/cmd
// chooses the owners of addresses among the members, and pkg/service/speaker compares their standings.
//
// A Group joins the expected nodes, and carries a speaker.Member for each. It uses memberlist, because Leases would
// fail with the API server.
//
// # The roll call
//
// A node that is cut off or outdated must know what the others announce before it gives way, and it cannot get that
// from the API server. So the question takes every way that may be left: a broadcast on each link (speaker/neighbor),
// and datagrams to the nodes' addresses, which the Group carries.
//
// An ARP probe would not do. It needs a broadcast for each address, and finds no node that announces by BGP. Nor does
// its answer say whether the sender is current, or only a switch that answers from its cache.
//
// A RollCall asks while its node stands worse than the best, or holds an address back. Only the speakers that stand
// better answer, so an outage of the API server for all causes no answers. Their equals answer too while the asker
// holds something back, or has no company. A healthy cluster sends nothing. The question is repeated twice a second.
//
// # Rules
//
// All messages are encrypted and authenticated by the shared key. An answer counts only if it is whole, and repeats the
// number of a recent question. Speakers up to 0.4.0 neither ask nor answer.
//
// # Try it
//
//	make e2e SUBJECT=services RUN=Speaker
package gossip
