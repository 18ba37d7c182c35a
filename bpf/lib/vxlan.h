/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* A packet that has bypassed the node's stack gets its outer IPv4 header here (RFC 7348), and goes
 * straight to the uplink. That saves the stack's second pass too. The fast path of a pod does this
 * if it may skip the VXLAN device, and otherwise the egress program of that device. The device sends
 * all other packets, and all for which this file has no route.
 */
#pragma once
#include <linux/udp.h>
#include "bypass.h"
#include "checksum.h"
#include "tunnel.h"

/* All that precedes the inner IP header. */
struct outer_headers {
	struct ethhdr eth;
	struct iphdr ip;
	struct udphdr udp;
	__be32 flags;
	__be32 vni;
	struct ethhdr inner;
} __attribute__((packed, aligned(2)));
#define OUTER_BYTES (sizeof(struct outer_headers) - ETH_HLEN)
#define VXLAN_HAS_VNI 0x08000000
#define OUTER_TTL 64
#define LOOPBACK 1 /* its index in every namespace */

/* The kernel's route to a node, as one CPU has found it. It counts for one tick of the clock. */
struct outer_route {
	__be32 node;
	__u32 tick;
	__be32 via; /* 0: the device must send the packets */
	__u8 dmac[ETH_ALEN];
	__u8 smac[ETH_ALEN];
	__u32 id; /* for the next IP header */
};

#define OUTER_ROUTES 256
struct {
	__uint(type, BPF_MAP_TYPE_PERCPU_ARRAY);
	__uint(max_entries, OUTER_ROUTES);
	__uint(key_size, sizeof(__u32));
	__uint(value_size, sizeof(struct outer_route));
} outer_routes SEC(".maps");

/* Asks the kernel for the route of the outer packets, as if the node sent them. The route must
 * use the peer's uplink, have a resolved neighbour, and carry the largest packet of the tunnel. */
static OUT_OF_LINE void renew_route(struct __sk_buff *skb, const struct tunnel_peer *peer, __u32 device, struct outer_route *route)
{
	struct bpf_fib_lookup fib = {
		.family = AF_INET, .l4_protocol = IPPROTO_UDP, .dport = peer->port, .ifindex = LOOPBACK, .ipv4_src = peer->local4, .ipv4_dst = peer->ip4
	};
	__u32 mtu = 0;

	*route = (struct outer_route){ .node = peer->ip4, .tick = bpf_jiffies64(), .id = bpf_get_prandom_u32() };
	if (bpf_check_mtu(skb, device, &mtu, 0, 0) < 0)
		return;
	fib.tot_len = mtu + OUTER_BYTES;
	if (bpf_fib_lookup(skb, &fib, sizeof(fib), 0) != BPF_FIB_LKUP_RET_SUCCESS || fib.ifindex != peer->uplink || fib.family != AF_INET)
		return;
	route->via = fib.ipv4_dst;
	copy_mac(route->dmac, fib.dmac);
	copy_mac(route->smac, fib.smac);
}

/* The ECN field of an outer header (RFC 3168, 9.1.1): that of the inner one, but ECT(0) for CE. */
static __always_inline __u8 outer_ecn(const void *frame, const __u8 family)
{
	const __u8 second = *(const __u8 *)(frame + ETH_HLEN + 1);
	const __u8 ecn = (family == FAMILY_V4 ? second : second >> 4) & 3;

	return ecn & ~(ecn >> 1);
}

static __always_inline void set_ip_checksum(struct outer_headers *h)
{
	const volatile __u16 *word = (void *)h + ETH_HLEN;
	__u32 sum = 0;

	barrier();
	for (__u32 i = 0; i < sizeof(struct iphdr) / 2; i++)
		sum += word[i];
	h->ip.check = ~fold_sum(sum);
}

/* Encapsulates a frame whose MACs are those of the tunnel, and returns the verdict. device is the
 * index of the tunnel's device. TC_ACT_UNSPEC: the frame is unchanged, and that device must send it. */
static __always_inline int send_outer(struct __sk_buff *skb, __u8 ecn, const struct tunnel_peer *peer, __u32 vni, __u32 device)
{
	const __u64 layers = BPF_F_ADJ_ROOM_FIXED_GSO | BPF_F_ADJ_ROOM_ENCAP_L3_IPV4 | BPF_F_ADJ_ROOM_ENCAP_L4_UDP |
			     BPF_F_ADJ_ROOM_ENCAP_L2_ETH | BPF_F_ADJ_ROOM_ENCAP_L2(ETH_HLEN);
	__u32 slot = bpf_ntohl(peer->ip4) % OUTER_ROUTES, length = skb->len - ETH_HLEN + OUTER_BYTES, hash, id;
	struct outer_route *route = bpf_map_lookup_elem(&outer_routes, &slot);
	struct outer_headers *h;
	bool renewed;

	if (peer->family != FAMILY_V4 || !peer->uplink || !route || length > 0xffff)
		return TC_ACT_UNSPEC;
	renewed = route->node != peer->ip4 || route->tick != (__u32)bpf_jiffies64();
	if (unlikely(renewed))
		renew_route(skb, peer, device, route);
	hash = skb->hash ?: bpf_get_hash_recalc(skb);
	id = route->id;
	route->id += skb->gso_segs ?: 1; /* each segment takes one; the next call clears their count */
	if (!route->via || bpf_skb_adjust_room(skb, OUTER_BYTES, BPF_ADJ_ROOM_MAC, layers))
		return TC_ACT_UNSPEC;
	h = frame_start(skb);
	if ((void *)(h + 1) > frame_end(skb))
		return TC_ACT_SHOT;
	copy_mac(h->inner.h_dest, h->eth.h_dest);
	copy_mac(h->inner.h_source, h->eth.h_source);
	h->inner.h_proto = h->eth.h_proto;
	copy_mac(h->eth.h_dest, route->dmac);
	copy_mac(h->eth.h_source, route->smac);
	h->eth.h_proto = bpf_htons(ETH_P_IP);
	h->ip = (struct iphdr){ .version = 4, .ihl = 5, .tos = ecn, .tot_len = bpf_htons(length), .id = bpf_htons(id),
				.ttl = OUTER_TTL, .protocol = IPPROTO_UDP, .saddr = peer->local4, .daddr = peer->ip4 };
	set_ip_checksum(h);
	/* The source port stands for the flow, and is among the kernel's default ephemeral ports. */
	h->udp = (struct udphdr){ .source = bpf_htons(0x8000 | (hash & 0x3fff)), .dest = peer->port, .len = bpf_htons(length - sizeof(h->ip)) };
	h->flags = bpf_htonl(VXLAN_HAS_VNI);
	h->vni = bpf_htonl(vni << 8);
	if (unlikely(renewed)) { /* the kernel checks a neighbour only while it sends to it */
		struct bpf_redir_neigh next = { .nh_family = AF_INET, .ipv4_nh = route->via };

		return bpf_redirect_neigh(peer->uplink, &next, sizeof(next), 0);
	}
	return bpf_redirect(peer->uplink, 0);
}

/* Like send_outer, for a packet that has not reached the device. Its MACs may change. */
static __always_inline int send_past_device(struct __sk_buff *skb, const __u8 family, __u32 device)
{
	void *frame = frame_start(skb);
	const struct tunnel_peer *peer;

	if (frame + plain_l4(family) > frame_end(skb))
		return TC_ACT_UNSPEC;
	peer = find_peer(plain_daddr(frame, family), family);
	if (!peer || peer->family != FAMILY_V4 || !peer->skip_device)
		return TC_ACT_UNSPEC;
	address_inner(frame);
	return send_outer(skb, outer_ecn(frame, family), peer, vni_of(plain_saddr(frame, family), family, peer), device);
}

/* Returns the verdict for a packet that has bypassed the stack, and whose way is the tunnel's device with that index. */
static __always_inline int send_through_tunnel(struct __sk_buff *skb, const __u8 family, __u32 device)
{
	int verdict = send_past_device(skb, family, device);

	return likely(verdict != TC_ACT_UNSPEC) ? verdict : bpf_redirect(device, 0);
}
