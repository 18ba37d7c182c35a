// Package l7 tests HTTP and DNS rules with real agents, proxies and packets.
//
// # What
//
// All protocols on all paths, rules that change under open connections, and agents and
// proxies that die or are replaced under traffic.
//
// # Neighbours
//
// It uses test/box and the binaries of "make build".
//
// # Rules
//
// The servers fail the test if a forbidden request reaches them. With WEIR_SOAK=1 the loops
// and waits are longer, and the programs of servers.sh must be in PATH; "make soak-l7" does both.
//
// # Try it
//
//	make build && go test ./test/l7
package l7
