// Package bgp announces prefixes with gobgp. Each router has a server of its own, so no filter must
// keep their prefixes apart, and a dead router delays no other.
//
// A Session connects to one router. DefaultGateway finds one.
//
// # Neighbours
//
// speaker/cmd chooses routers and prefixes.
//
// # Rules
//
// It listens on no port, and neither installs nor passes on a learned route.
//
// # Try it
//
//	make e2e SUBJECT=services RUN=Speaker
package bgp
