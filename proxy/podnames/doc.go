// Package podnames keeps the DNS answers of each pod, and writes weir_podnames.
//
// A DNS server can name any address, so an answer counts only for pods that trust its server.
// The pod that asked has passed its DNS rule, and gets the address at once, without the agent.
// The agent judges the servers afterwards: it names the other pods that get a copy of their
// answers, and the pods that have stopped trusting them.
//
//	answer --Learn--> records of an entry (pod, address) --sync--> weir_podnames
//	                    ^ SetTrust, SetPolicy, Clean     <--use--  programs, conntrack
//
// # Neighbours
//
// proxy/cmd calls the Table. In the agent, pkg/proxy judges servers, and pkg/proxy/fqdn numbers
// sets of selectors.
//
// # Rules
//
//   - An entry has the identity of the selectors that match its records. While that set has no
//     number, it has the number of a subset.
//   - No record expires while the pod uses the address, nor the latest answer of a name in use. Lost trust and Clean end it at once.
//     The Table looks for open connections three times in each minTTL, so an address can stay open a third longer.
//   - A pod's latest answers stay until it asks again, up to a count, and for that pod alone. A hostile
//     pod gains nothing by this, since one connection in each minTTL keeps an address too.
//   - At a limit, unused records past their TTL make room. A pod at its own limit then loses those that it has used least recently.
//     No namespace gets more than it leaves free for others. Beyond that, an answer still reaches the pod, but its new addresses stay closed.
//
// # After a restart
//
// The pinned map has the addresses with their selectors and servers, so a lost file closes
// nothing. The State adds the names, and the agent's last verdicts.
package podnames
