// Command etcd is weir-agent, for scripts that build weir-agent-etcd from this path.
//
// # What
//
// The same program as daemon. In bin/, the packages and the image, weir-agent-etcd is a link to weir-agent.
//
// # Neighbours
//
// daemon/cmd.
//
// # Rules
//
// main only calls daemon/cmd.
//
// # Try it
//
//	go run ./daemon/etcd version
package main
