// Package sockdiag lists and resets TCP connections by the netlink family sock_diag.
//
// Connections returns the connections of the caller's network namespace, with their directions.
//
// # Neighbours
//
// pkg/hostpolicy resets those that were made between a boot and the agent's start, if its policy denies them.
//
// # Rules
//
// Reset names a socket by its cookie, so it never hits a later one with the same ports.
//
// # Try it
//
//	make build && WEIR_KERNEL_TESTS=1 go test ./test/hostpolicy -run Boot
package sockdiag
