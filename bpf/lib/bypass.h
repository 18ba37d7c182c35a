/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* TCP between a local pod and a pod of a neighbouring node bypasses the node's stack.
 *
 * A firewall that drops invalid packets ends a connection of which it sees only one direction.
 * So the SYN chooses the way, and the flow's entry keeps it: without CT_STACK, both directions
 * bypass the stack. So do the ICMP errors that quote the flow, which netfilter would call invalid.
 * Flows of other protocols always have CT_STACK, because their first packet cannot be told from the answer
 * to a packet that netfilter has translated; but see bpf_datagrams.c. uplink.h has the receiving side.
 */
#pragma once
#include "clock.h"
#include "deliver.h"
#include "flows.h"
#include "ipsec.h"

#define AF_INET 2
#define AF_INET6 10

/* As in pkg/datapath/ruleset: the packet's flow has bypassed the stack, so it is not masqueraded. */
#define MARK_BYPASSED 0x07000000

static __always_inline const struct node_hop *lookup_hop(const __be32 *addr, const __u8 family, const __u8 filtered)
{
	struct ipcache_key key = { .prefixlen = family == FAMILY_V4 ? 64 : 160, .family = family, .pad = { filtered } };

#ifdef CHAINED
	return NULL;
#endif
	for (int i = 0; i < address_words(family); i++)
		key.ip6[i] = addr[i];
	return bpf_map_lookup_elem(&weir_nodes, &key);
}

/* The neighbour whose pods have the address; NULL: their packets pass the stack. */
static __always_inline const struct node_hop *find_hop(const __be32 *addr, const __u8 family)
{
	return lookup_hop(addr, family, 0);
}

/* The same, also while the node's firewall must see the packets between pods. The entries then have other keys,
 * so that the bypass needs no further test. */
static __always_inline const struct node_hop *find_neighbour(const __be32 *addr, const __u8 family)
{
	return lookup_hop(addr, family, 0) ?: lookup_hop(addr, family, 1);
}

/* For a pod's packet to no local pod: CT_STACK, or 0 if it bypasses the stack. e is the entry of
 * its flow, or NULL. check_error chooses the way of an ICMP error later. */
OUT_OF_LINE int way_out(const struct packet *p, const struct ct_entry *e)
{
	if (!p || p->protocol != IPPROTO_TCP || p->fragment)
		return CT_STACK;
	if (!is_syn(p->tcp_flags))
		return e ? e->flags & CT_STACK : CT_STACK;
	if (p->l4 != plain_l4(p->family)) /* hop_out leaves options and extension headers to the stack */
		return CT_STACK;
	return (p->family == FAMILY_V4 ? find_hop(p->daddr, FAMILY_V4) : find_hop(p->daddr, FAMILY_V6)) ? 0 : CT_STACK;
}

/* The last step of deliver_neighbour, for a plain frame. */
static __always_inline int hop_to_neighbour(struct __sk_buff *skb, void *frame, const __u8 family, const struct node_hop *hop, __u32 *tunnel)
{
	struct bpf_redir_neigh next = { .nh_family = family == FAMILY_V4 ? AF_INET : AF_INET6 };
	__u32 mtu = 0;

	if (bpf_check_mtu(skb, hop->ifindex, &mtu, 0, BPF_MTU_CHK_SEGS))
		return deliver_node(skb);
	lower_ttl(frame, family);
	if (hop->tunnel) {
		if (tunnel)
			*tunnel = hop->ifindex;
		return bpf_redirect(hop->ifindex, 0);
	}
	copy_address(next.ipv6_nh, hop->via);
	return bpf_redirect_neigh(hop->ifindex, &next, sizeof(next), 0);
}

static __always_inline int hop_out(struct __sk_buff *skb, const __u8 family, __u32 *tunnel)
{
	void *frame = frame_start(skb);
	const struct node_hop *hop;

	if (frame + plain_l4(family) > frame_end(skb) || !is_plain(frame, family))
		return deliver_node(skb);
	if (unlikely(plain_protocol(frame, family) != IPPROTO_TCP) && !is_icmp(family, plain_protocol(frame, family)))
		return deliver_node(skb);
	hop = find_hop(plain_daddr(frame, family), family);
	return !hop || has_ipsec(skb) ? deliver_node(skb) : hop_to_neighbour(skb, frame, family, hop, tunnel);
}

/* Sends a pod's packet straight to the neighbour. The stack gets it if the neighbour is gone, if
 * the node has IPsec policies, or if the packet needs an ICMP error. If the packet goes to the
 * tunnel's device, *tunnel gets the index of that device; tunnel may be NULL. */
OUT_OF_LINE int deliver_neighbour(struct __sk_buff *skb, __u32 family, __u32 *tunnel)
{
	return family == FAMILY_V4 ? hop_out(skb, FAMILY_V4, tunnel) : hop_out(skb, FAMILY_V6, tunnel);
}
