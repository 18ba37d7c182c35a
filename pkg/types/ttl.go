package types

// ForwardedTTL is the highest TTL of a client that a node has masqueraded towards another: a pod, or in chained mode
// an outside host. A node's own packets begin with 64, so they keep more on any way between nodes.
// bpf/lib/packet.h has the same number.
const ForwardedTTL = 40
