// Package cgroup attaches programs to the socket hooks of a cgroup.
//
// # What
//
// Find locates a cgroup v2, and Attach keeps one pinned link for each hook. NetnsCookie and
// AbortUDP work on the sockets of the caller's network namespace.
//
// # Neighbours
//
// pkg/service attaches the programs of bpf/bpf_sock.c.
//
// # Rules
//
// Links leave the programs of others in place, so several agents can share a cgroup. Only
// its pin holds a link: to detach a program, remove the pin.
//
// # After a restart
//
// The links go on. Attach replaces a link's program in one step.
//
// # Try it
//
//	go test -run TestServicesOnThreeNodes ./test/cluster
package cgroup
