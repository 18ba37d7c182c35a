// Package plan decides what a speaker announces. All speakers compute the owner of an address from the
// same objects and members, so they need no election.
//
// Make turns the objects into a Plan, and Plan.Owner chooses the node that answers ARP and NDP.
// That suffices while all nodes are healthy. Situation.Decide says when one that is cut off or outdated
// gives way, with L2 and with BGP. Gateway chooses the node through which egress traffic leaves.
//
// A hash chooses the owner among the living nodes that match the policy and have a running device.
// A node gives way only to one that already announces the address and has a better Standing. Silence is
// no evidence, so a failure of all nodes withdraws nothing. If two nodes with the same Standing are both
// alone and answer for one address, the first by name keeps it.
// With L2, reaching other speakers counts for more than being current: a control plane whose cable is
// pulled still reads its own API server, but reaches no backend.
//
// # Neighbours
//
// lbconfig has the objects, and the package speaker applies the plan.
//
// # Rules
//
// A node's own address is never announced.
//
// # JOIN internal/service/speaker/files
//
// Package files connects agent and speaker by files, because either must work while the other is down.
//
// The agent writes Served. The speaker writes Status and its plan, and reads both at its own next start.
//
// # Neighbours
//
// pkg/service/announce is the agent's side.
//
// # Rules
//
// Each file has one writer and a version. A damaged one changes nothing.
//
// # After a restart
//
// The files count until the next boot, as the kernel's maps do.
package speaker
