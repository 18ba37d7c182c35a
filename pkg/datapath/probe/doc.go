// Package probe asks whether the kernel of another host answers.
//
// # What
//
// A Pinger sends ICMP echo requests (RFC 792, RFC 4443) in one family, and notes those that the
// Pingers of other hosts send. TCP knocks at a closed port. So the other host needs no server.
//
// # Neighbours
//
// pkg/node/cluster chooses the hosts and draws the conclusions.
//
// # Rules
//
// It needs CAP_NET_RAW. A socket filter passes only the echoes of Pingers, so other ICMP costs nothing.
//
// # After a restart
//
// Nothing is kept.
//
// # Try it
//
//	go test ./test/cluster
//
// # JOIN internal/linux/returnpath
//
// Package returnpath finds out by which link and from which MAC the packets of another host arrive.
//
// Trace sends ICMP echo requests with random data, and captures the replies before netfilter
// sees them. Only a host on the path of a request can answer it.
//
// # Neighbours
//
// pkg/node/cluster chooses the addresses. The table of pkg/datapath/ruleset lets the requests pass
// its check of sources, and keeps the replies from pods.
//
// # Rules
//
// It needs CAP_NET_RAW. Its sockets are open only during a Trace.
package probe
