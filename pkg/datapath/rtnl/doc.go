// Package rtnl keeps one rtnetlink socket open for the agent's requests during a CNI ADD.
//
// # What
//
// The netlink library opens a new socket for each request, which takes about as long as a
// small request itself. After Keep, Handle returns a handle whose socket stays open.
//
// # Neighbours
//
// The agent calls Keep; the CNI plugin makes too few requests to gain by it. datapath/link,
// datapath/attach and datapath/route call Handle.
//
// # Rules
//
// A request always goes to the network namespace of the calling thread, with or without Keep.
// The requests on the kept socket run one after the other, so a slow request, such as the
// deletion of a link, must not use Handle.
//
// # After a restart
//
// The socket ends with its process.
//
// # Try it
//
//	WEIR_KERNEL_TESTS=1 go test ./pkg/datapath/rtnl
package rtnl
