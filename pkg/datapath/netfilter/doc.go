// Package netfilter attaches the programs of host policy to hooks of netfilter.
//
// # What
//
// Attach keeps one pinned link for a hook and family in the caller's network namespace. Dial
// opens connections with the mark by which the programs know the agent.
//
// # Neighbours
//
// pkg/hostpolicy attaches the programs of bpf/bpf_host.c.
//
// # Rules
//
// The links are no rules of nftables or iptables, so a flush of those leaves them. Their
// priority is after the filter tables and before the translation of sources. So both directions
// of a flow are seen with the same addresses. Only its pin holds a link.
//
// # After a restart
//
// The links go on. The kernel cannot replace the program of such a link, so Attach adds the new
// link at a second priority before it removes the old one.
//
// # Try it
//
//	go test ./pkg/hostpolicy/...
package netfilter
