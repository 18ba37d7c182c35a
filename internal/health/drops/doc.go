// Package drops warns while Weir keeps dropping packets that no policy denies.
//
// It follows the events, not the counters of the data plane, because only an event says whose packet
// it was: the same reason can mean a cut application or a scan from outside. The nftables table makes
// no events, so of it only the rules count that drop packets on their way out of the node.
//
// # Neighbours
//
// pkg/hubble/cell gives it each flow. It follows the table of pods, and sets warnings in pkg/health.
//
// # Rules
//
//   - Each reason has a line in the table of reasons.go.
//   - A burst raises no warning, however large it is, unless such packets passed in audit. A minute without drops ends a warning.
//   - A sender outside raises none, unless it uses a Service or knows the addresses of pods.
//   - Packets to the former address of a pod raise none, until somebody sends from it again. Clients may
//     call such an address for ever, as after the reboot of a node.
//
// # After a restart
//
// Nothing is kept. If the drops go on, the warning comes again. Packets to an address that a pod
// gave up before the start count, because the agent cannot tell it from that of an unknown pod.
package drops
