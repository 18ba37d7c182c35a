// Package conditions finds problems by looking at the state of other modules and at dropped packets, and sets warnings
// in pkg/health. A module that knows of a problem by itself sets the warning by itself.
//
// Every few seconds, and when somebody asks for the status, the agent looks at the endpoints, the policies, the ipcache
// and the maps. It warns of endpoints that are not ready, allow more than the node's mode or have no labels; of a
// kubelet's pods that have no endpoint; of port names that no pod has; of tables that are nearly full; and of state
// that was set aside. A warning is cleared when its cause is gone.
//
// # Drops
//
// A DropWatcher warns while Weir keeps dropping packets that no policy denies. pkg/flow/cell gives it each flow, and it
// follows the table of pods. It reads the events, not the counters of the data plane, because only an event says whose
// packet it was: the same reason can mean a cut application or a scan from outside. The nftables table makes no events,
// so of it only the rules count that drop packets on their way out of the node.
//
//   - Each reason has a line in the table of reasons.go.
//   - A burst raises no warning, however large it is, unless such packets passed in audit. A minute without drops ends
//     a warning.
//   - A sender outside raises none, unless it uses a Service or knows the addresses of pods.
//   - Packets to the former address of a pod raise none, until somebody sends from it again. Clients may call such an
//     address for ever, as after the reboot of a node.
//
// # After a restart
//
// Nothing is kept. Everything is looked at again, so a warning's field Since is never earlier than the agent's start.
// If drops go on, their warning comes again. Packets to an address that a pod gave up before the start count, because
// the agent cannot tell it from that of an unknown pod.
package conditions
