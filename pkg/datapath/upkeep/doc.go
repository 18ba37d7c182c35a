// Package upkeep maintains the settings that pods need on the node, in addition to their
// own links, and can undo them.
//
// # What
//
// A Keeper has a list of Steps, each with an undo function: kernel settings, the node's
// own addresses in the pools, unreachable routes for pool addresses that no pod has,
// rules of the packet filter, and steps that the agent adds, such as the CNI
// configuration. SetUp does all steps, Run repeats them regularly, Undo undoes them.
// Other modules add steps that repair their parts of the data plane (AddRepairs). An event of
// netlink or inotify is an alarm, which makes Run do the steps that it concerns at once.
//
// # Neighbours
//
// The agent makes a Keeper; datapath/orchestrator calls SetUp at base
// initialisation, the agent's clean-up calls Undo. The steps use datapath/route, link,
// sysctl and filter; datapath/notice tells of changes; problems go to pkg/health.
//
// # Rules
//
//   - Steps run in their order and are undone in the reverse one.
//   - Run leaves out a step that found nothing wrong, while the kernel announces no change
//     of what the step reads and the step is not Due.
//     Every twentieth check does the step anyway. Kernel settings,
//     files and tables of iptables-legacy are read by every check.
//   - SetUp fails if a step fails. Later a failed step is only a warning, and the other
//     steps continue.
//   - If another program removed or changed something, it is restored, counted and logged. A
//     warning that breaks nothing then stands until the agent ends, because nobody knows
//     which program did it and whether it will happen again.
//   - A pool that contains the network of the default gateway is refused at the start,
//     before anything is changed. An overlap that appears later is only a warning.
//   - Everything happens in the network namespace of the calling thread.
//
// # After a restart
//
// Each step recognizes its own work: routes by their protocol, rules by a comment,
// settings by the record in the state directory.
//
// # Try it
//
//	go test ./pkg/datapath/upkeep
//
// # JOIN pkg/datapath/notice
//
// Package notice tells whether the kernel has announced a change of the node's network.
//
// # What
//
// A Box is a netlink socket that gets the kernel's notices of one topic. Box.Take says
// whether any came. That costs one system call, much less than reading the state again.
// A Listener waits for the few notices that may show damage, and names link and process.
//
// # Neighbours
//
// Used by pkg/datapath/upkeep.
//
// # Rules
//
//   - A Box belongs to the network namespace of the thread that opened it.
//   - A Box never reads the content of a notice, and wakes nobody up.
//   - The notices of a CNI ADD do not wake a Listener.
//   - In doubt, Take reports a change.
//
// # After a restart
//
// Nothing is kept. A Box knows only of changes since it was opened.
package upkeep
