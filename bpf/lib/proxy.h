/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The way into the proxy, and the answers for flows that it cannot take. See legs.h. */
#pragma once
#include "bypass.h"
#include "drop.h"
#include "refuse.h"

/* The index of the node's side of the proxy's veth; 0: there is none. */
static __always_inline __u32 proxy_device(void)
{
	__u32 *ifindex = only_element(&weir_proxy);

	return ifindex ? *ifindex : 0;
}

/* The caller releases the socket. NULL: no proxy runs. */
static __always_inline struct bpf_sock *find_listener(__u8 family, __u8 protocol)
{
	__u32 slot = (protocol == IPPROTO_UDP) << 1 | (family == FAMILY_V6);

	return bpf_map_lookup_elem(&weir_listeners, &slot);
}

/* An ICMP error about a proxied flow takes the leg of a packet in its own direction. Sets
 * p->leg. Returns 0 or a negative drop reason. */
OUT_OF_LINE int find_error_leg(struct __sk_buff *skb, struct packet *p, union ct_key *key)
{
	struct lb_addr src = {}, dst = {};
	const struct ct_entry *e;
	bool side;

	if (!p || !key || read_error_ends(skb, p, &src, &dst) < 0 || addresses_differ(dst.addr, p->daddr) ||
	    (p->hook == DIR_EGRESS && addresses_differ(src.addr, p->saddr)))
		return -DROP_ICMP_UNRELATED;
	if (p->family == FAMILY_V4)
		side = make_key(key, FAMILY_V4, src.addr, dst.addr, src.port, dst.port, src.protocol);
	else
		side = make_key(key, FAMILY_V6, src.addr, dst.addr, src.port, dst.port, src.protocol);
	for (int leg = LEG_CLIENT; leg <= LEG_SERVER; leg++) {
		e = read_leg(p, key, leg, NULL) ? find_flow(key, p->family) : NULL;
		if (e && !is_denied(e) && fits_leg(p, e, side, leg)) {
			p->stack = e->flags & CT_STACK;
			note_reply(p, e->flags);
			return 0;
		}
	}
	p->leg = LEG_DIRECT;
	return -DROP_ICMP_UNRELATED;
}

/* Hands an allowed packet from a pod's hook to the proxy. Returns the verdict or a negative
 * drop reason. */
OUT_OF_LINE int deliver_proxy(struct __sk_buff *skb, const struct packet *p)
{
	__u64 mac = 0x015249455702; /* 02:57:45:49:52:01, as in pkg/proxy */
	__u32 device = proxy_device();
	struct bpf_sock *listener;

	if (!p || !device)
		return -DROP_PROXY_DOWN;
	if (p->l7 & L7_LATE)
		return -DROP_PROXY_LATE;
	if (p->leg == LEG_CLIENT && may_switch(p)) { /* other packets may be for a proxy that drains */
		listener = find_listener(p->family, p->protocol);
		if (!listener)
			return -DROP_PROXY_DOWN;
		bpf_sk_release(listener);
	}
	skb->mark = 0;
	if (p->hook == DIR_EGRESS) {
		bpf_skb_change_type(skb, PACKET_HOST);
		return bpf_redirect_peer(device, 0);
	}
	/* bpf_redirect_peer works only on an ingress hook. */
	return bpf_skb_store_bytes(skb, 0, &mac, ETH_ALEN, 0) ? -DROP_INVALID_PACKET : bpf_redirect(device, 0);
}

/* Makes the frame a reset to the packet's receiver, with the packet's own sequence number. */
OUT_OF_LINE int make_forward_reset(struct __sk_buff *skb, struct packet *p, __be32 seq)
{
	__be32 saddr[4];

	if (!p)
		return 1;
	struct tcp_header out = { .sport = p->sport, .dport = p->dport, .seq = seq, .offset = TCP_HEADER << 2, .flags = TCP_RST };

	copy_address(saddr, p->saddr); /* write_segment answers p */
	copy_address(p->saddr, p->daddr);
	copy_address(p->daddr, saddr);
	return write_segment(skb, p, &out);
}

/* Tells the sender of a dropped packet that its flow is refused. A late flow is reset at both
 * ends, or a silent receiver would wait for ever. The answers enter the proxy's device as if
 * the proxy had sent them, so they find their way like any packet of the flow. Those of a late
 * flow that has bypassed the stack are marked, because netfilter would call them invalid. */
static __always_inline int refuse_for_proxy(struct __sk_buff *skb, struct packet *p)
{
	__be32 seq;

	if (bpf_skb_load_bytes(skb, p->l4 + offsetof(struct tcp_header, seq), &seq, sizeof(seq)) || make_refusal(skb, p))
		return TC_ACT_SHOT;
	skb->mark = 0;
	if (p->l7 & L7_LATE) {
		if (!IS_CHAINED && !p->stack)
			skb->mark = MARK_BYPASSED;
		bpf_clone_redirect(skb, proxy_device(), BPF_F_INGRESS);
		if (make_forward_reset(skb, p, seq))
			return TC_ACT_SHOT;
	}
	return bpf_redirect(proxy_device(), BPF_F_INGRESS);
}
