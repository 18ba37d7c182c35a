// Package returnpath finds out by which link and from which MAC the packets of another host arrive.
//
// Trace sends ICMP echo requests with random data, and captures the replies before netfilter
// sees them. Only a host on the path of a request can answer it.
//
// # Neighbours
//
// pkg/cluster chooses the addresses. The table of pkg/datapath/ruleset lets the requests pass
// its check of sources, and keeps the replies from pods.
//
// # Rules
//
// It needs CAP_NET_RAW. Its sockets are open only during a Trace.
//
// # Try it
//
//	go test ./test/services -run KindsOfNetworks/neighbour
package returnpath
