// Package probe asks whether the kernel of another host answers, and by which way. That host needs no server, but the
// caller needs CAP_NET_RAW. pkg/node/cluster chooses the hosts and draws the conclusions.
//
// A Pinger sends ICMP echo requests (RFC 792, RFC 4443) in one family, and notes those that the Pingers of other hosts
// send. A socket filter passes only these echoes, so other ICMP costs nothing. TCP knocks at a closed port.
//
// TraceReturn finds out by which link and from which MAC the packets of another host arrive. It sends echo requests
// with random data, and captures the replies before netfilter sees them. Only a host on the path of a request can
// answer it. The sockets are open only during the call. The table of pkg/datapath/ruleset lets the requests pass its
// check of sources, and keeps the replies from pods.
package probe
