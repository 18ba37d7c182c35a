package types

// ForwardedTTL is the highest TTL of an outside client that a chained node has masqueraded. A node's own
// packets begin with 64, so they keep more on any way between nodes. bpf/lib/packet.h has the same number.
const ForwardedTTL = 40
