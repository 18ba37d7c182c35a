// Package probe asks whether the kernel of another host answers.
//
// # What
//
// A Pinger sends ICMP echo requests (RFC 792, RFC 4443) in one family, and notes those that the
// Pingers of other hosts send. TCP knocks at a closed port. So the other host needs no server.
//
// # Neighbours
//
// pkg/nodehealth chooses the hosts and draws the conclusions.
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
package probe
