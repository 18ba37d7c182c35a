// Command weir-agent-etcd is weir-agent with the client of etcd.
//
// # What
//
// weir-agent replaces itself by this program if identity-store is etcd. The client costs about
// 1 MiB of memory and 7 MiB of mapped code even if it is not used, so other agents do not link it.
//
// # Neighbours
//
// It gives pkg/kvstore to daemon/cmd.
//
// # Rules
//
// It must be in the same folder as weir-agent.
//
// # Try it
//
//	bin/weir lab up examples/shop --nodes 3 --store etcd
package main
