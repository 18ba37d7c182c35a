/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The further prefixes of router pods. A body asks for them only when it is about to drop a packet
 * for its address, and then leaves that packet to bpf_router.c. In chained mode it passes.
 */
#pragma once
#include "identity.h"

#ifdef ROUTER
#define IS_ROUTER 1
#else
#define IS_ROUTER 0
#endif

#define IDENTITY_SCOPE_PREFIX 1 /* the first byte of the numbers of outside prefixes, as in pkg/identity */

/* Whether an address lies behind the pod of this link. The agent withdraws a prefix that contains
 * an address of the cluster, but that address may get its identity a moment earlier. */
static __always_inline bool is_behind_pod(struct __sk_buff *skb, const __be32 *addr, __u8 family)
{
	struct ipcache_key key = { .prefixlen = family == FAMILY_V4 ? 64 : 160, .family = family };
	const struct ipcache_entry *known;
	const __u32 *link;

	copy_address(key.ip6, addr);
	link = bpf_map_lookup_elem(&weir_routers, &key);
	if (!link || *link != skb->ifindex || lookup_endpoint(addr, family))
		return false;
	known = bpf_map_lookup_elem(&weir_ipcache, &key);
	return !known || known->identity >> 24 == IDENTITY_SCOPE_PREFIX;
}

/* Whether an ICMP error from the pod is about a packet to a host behind it, as "packet too big" for
 * a tunnel is. If so, that host becomes the source in p, because only a flow's end may report errors. */
OUT_OF_LINE int take_routed_error(struct __sk_buff *skb, struct packet *p)
{
	__be32 host[4] = {};

	if (!p || p->quoted)
		return false;
	if (p->family == FAMILY_V4 ? bpf_skb_load_bytes(skb, p->l4 + OTHER_HEADER + offsetof(struct iphdr, daddr), host, 4) :
				     bpf_skb_load_bytes(skb, p->l4 + OTHER_HEADER + offsetof(struct ipv6hdr, daddr), host, 16))
		return false;
	if (!is_behind_pod(skb, host, p->family))
		return false;
	copy_address(p->saddr, host);
	return true;
}

/* Whether a packet from the pod, which would be dropped for that reason, belongs to a host behind it. */
OUT_OF_LINE int is_from_router(struct __sk_buff *skb, struct packet *p, __u32 reason)
{
	if (reason == DROP_ICMP_UNRELATED)
		return p && take_routed_error(skb, p);
	return p && reason == DROP_INVALID_SOURCE && is_behind_pod(skb, p->saddr, p->family);
}
