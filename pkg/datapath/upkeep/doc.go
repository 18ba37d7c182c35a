// Package upkeep maintains the settings that pods need on the node, in addition to their own links, and can undo them.
//
// A Keeper has a list of Steps, each with an undo function: kernel settings, the node's own addresses in the pools,
// unreachable routes for pool addresses that no pod has, rules of the packet filter, and steps that the agent adds,
// such as the CNI configuration. SetUp does all steps, Run repeats them regularly, Undo undoes them. Other modules add
// steps that repair their parts of the data plane (AddRepairs). An event of netlink or inotify is an alarm, which makes
// Run do the steps that it concerns at once.
//
// The kernel's notices tell which steps can be left out. A Box is a netlink socket that gets those of one topic, and
// Box.Take says whether any came. That costs one system call, much less than reading the state again. A Listener waits
// for the few notices that may show damage, and names link and process.
//
// The agent makes a Keeper. pkg/datapath/orchestrator calls SetUp at base initialisation, and the agent's clean-up
// calls Undo. Problems go to pkg/health.
//
// # Rules
//
//   - Steps run in their order and are undone in the reverse one.
//   - Run leaves out a step that found nothing wrong, while the kernel announces no change of what the step reads and
//     the step is not Due. Every twentieth check does the step anyway. Kernel settings, files and tables of
//     iptables-legacy are read by every check.
//   - A step that is only Due runs its Update, if it has one. The agent's own routes to other nodes cause no notice, so a
//     Node that joins makes no step list the routes.
//   - SetUp fails if a step fails. Later a failed step is only a warning, and the other steps continue.
//   - If another program removed or changed something, it is restored, counted and logged. A warning that breaks
//     nothing then stands until the agent ends, because nobody knows which program did it and whether it will happen
//     again.
//   - A pool that contains the network of the default gateway is refused at the start, before anything is changed. An
//     overlap that appears later is only a warning.
//   - Everything happens in the network namespace of the calling thread. A Box belongs to that of the thread that
//     opened it.
//   - A Box never reads the content of a notice, and wakes nobody up. In doubt, Take reports a change.
//   - The notices of a CNI ADD do not wake a Listener.
//
// # After a restart
//
// Each step recognizes its own work: routes by their protocol, rules by a comment, settings by the record in the state
// directory. A Box knows only of changes since it was opened.
package upkeep
