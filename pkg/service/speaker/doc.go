// Package speaker decides what a speaker announces, and has the files that it shares with the agent. All speakers
// compute the owner of an address from the same objects (pkg/service/lbconfig) and members, so they need no election.
// speaker/cmd applies the plan.
//
// MakePlan turns the objects into a Plan, and Plan.Owner chooses the node that answers ARP and NDP. That suffices while
// all nodes are healthy. Situation.Decide says when one that is cut off or outdated gives way, with L2 and with BGP.
// Gateway chooses the node through which egress traffic leaves.
//
// A hash chooses the owner among the living nodes that match the policy and have a running device. A node gives way
// only to one that already announces the address and has a better Standing. Silence is no evidence, so a failure of all
// nodes withdraws nothing. If two nodes with the same Standing are both alone and answer for one address, the first by
// name keeps it. With L2, reaching other speakers counts for more than being current: a control plane whose cable is
// pulled still reads its own API server, but reaches no backend.
//
// Agent and speaker talk by files, because either must work while the other is down. The agent writes Served
// (pkg/service/announce). The speaker writes Status and its plan, and reads both at its own next start.
//
// # Rules
//
//   - A node's own address is never announced.
//   - Each file has one writer and a version. A damaged one changes nothing.
//
// # After a restart
//
// The files count until the next boot, as the kernel's maps do.
package speaker
