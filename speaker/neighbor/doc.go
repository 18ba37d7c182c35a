// Package neighbor answers ARP and NDP on packet sockets. The addresses are on no device, so the
// node's own servers are not exposed at them, and nothing stays behind a killed process.
//
// Devices lists the candidates, and a Responder serves one family on one of them. A Channel carries the
// roll call.
//
// To find conflicts, a Responder asks for each of its own addresses every 30 seconds. Without a conflict,
// it sends at most one probe a second. It keeps answering during a conflict.
//
// # Neighbours
//
// speaker/cmd chooses addresses and devices.
//
// # Rules
//
// An announcement is sent five times, because nobody confirms it. Another host's claim to an address is
// answered only after that host has fallen silent, so two owners never flood the link.
//
// # After a restart
//
// Nothing is kept, so all addresses are announced again.
package neighbor
