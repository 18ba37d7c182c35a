// The program weir-speaker announces the addresses of load balancers. It runs beside the agent, so
// that routers notice no restart of that.
//
// # Neighbours
//
// speaker/cmd does the work.
//
// # Rules
//
// It exits without closing its BGP sessions, which would make the routers drop the routes.
//
// # Try it
//
//	bin/weir-speaker --help
package main
