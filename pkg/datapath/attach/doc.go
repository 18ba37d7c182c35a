// Package attach attaches programs to the kernel's hooks: those of devices, of cgroups and of netfilter. The programs
// go on without an agent, and those of others stay in place. Devices and netfilter are those of the calling thread's
// network namespace.
//
// # Devices
//
// A device has two hooks, and may have a program on only one. For an endpoint the device is the host side of its veth,
// so ingress is what the pod sends, and egress is what the node sends to the pod. Attach replaces programs atomically,
// Query returns the running ones, Detach removes them. The kernel has two ways to run a program on a hook: cls_bpf, by
// a filter (direct action, handle 1, priority 1) of a clsact qdisc, and TCX, from Linux 6.6 on. For a device without a
// program of Weir, Attach uses cls_bpf; Move can change this later. SetUplink is for a device of the node itself,
// SetOverlay for its tunnel. SetOutside adds the programs of node ports to both. These three use TCX, or on a kernel
// without it filters with the priorities 1 to 3 (clsbpf.go).
//
// pkg/datapath/orchestrator calls Attach with the programs of pkg/datapath/loader, and pkg/endpointmanager calls Move
// while no pods start or stop.
//
//   - The policy must be in the kernel before Attach, because the program handles packets at once.
//   - TCX is faster per packet. But to add the first program on a hook, to remove the last one, or to delete a device
//     with such a program takes a grace period of 10-20 ms, during which the kernel blocks all other netlink writers.
//     An ADD must not wait so long, so pods start with cls_bpf and Move changes them later. To replace a program takes
//     no grace period.
//   - A replacement or a move never loses a packet, and never lets one pass without a program. A move attaches the
//     program in the new place before it removes it from the old one. While both places have it, TCX runs first and its
//     result is final.
//   - Programs of others stay, in their order. On TCX, programs that were there before the move run before Weir's.
//     Programs that are added after Weir's get no packets. The same holds for filters after Weir's filter, and for all
//     filters once TCX runs Weir's program.
//
// # Cgroups
//
// FindCgroup locates a cgroup v2, and Cgroup.Attach keeps one pinned link for each socket hook. pkg/service attaches
// the programs of bpf/bpf_sock.c in that way. Links leave the programs of others in place, so several agents can share
// a cgroup. Only its pin holds a link: to detach a program, remove the pin. NetnsCookie and AbortUDP work on the
// sockets of the caller's network namespace.
//
// # Netfilter
//
// AttachNetfilter keeps one pinned link for a hook and family, by which pkg/hostpolicy attaches the programs of
// bpf/bpf_host.c. DialAsAgent opens connections with the mark by which these programs know the agent.
//
// The links are no rules of nftables or iptables, so a flush of those leaves them. Their priority is after the filter
// tables and before the translation of sources. So both directions of a flow are seen with the same addresses. Only its
// pin holds a link.
//
// # After a restart
//
// A program on a device belongs to Weir if its name starts with "weir_" and no bpf_link holds it; a filter has the name
// of its program. The device keeps both without a pin. Query returns the ids of the running programs, to compare them
// with the endpoint's record. If a move was interrupted, the program is in both places; the next move finishes the
// work, and the program on TCX counts.
//
// The pinned links go on. Cgroup.Attach replaces a link's program in one step. The kernel cannot do that for netfilter,
// so AttachNetfilter adds the new link at a second priority before it removes the old one.
package attach
