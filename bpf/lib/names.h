/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The identities of DNS names, which the proxy gives to outside addresses. They count only
 * for the responder of a flow, because only egress rules can have names.
 */
#pragma once
#include "clock.h"
#include "policy.h"

/* The identity of the names of an address; 0: it has none now. */
static __always_inline __u32 names_of(const __be32 *addr, __u8 family, __u32 now)
{
	struct endpoint_key key = { .family = family };
	const struct names_entry *entry;

	copy_address(key.ip6, addr);
	entry = bpf_map_lookup_elem(&weir_names, &key);
	return entry && now < entry->expires ? entry->identity : 0;
}

/* The same for the responder of the packet's flow. */
OUT_OF_LINE int find_names(const struct packet *p)
{
	return p ? names_of(p->reply ? p->saddr : p->daddr, p->family, now_seconds()) : 0;
}

/* Pods, nodes and closed addresses keep their identities. */
static __always_inline bool may_have_names(__u32 identity, __u32 prefix_identity)
{
	return !is_closed(identity, prefix_identity) &&
	       (identity == prefix_identity || identity == IDENTITY_WORLD_IPV4 || identity == IDENTITY_WORLD_IPV6);
}

/* Gives the responder the identity of its names; its prefix identity stays. p->named is the
 * identity that the flow has had so far. That one stays while the initiator's policy (word)
 * allows it, so a flow outlives its DNS answer but not its rule. */
static __always_inline void name_responder(struct packet *p, __u64 word)
{
	__u32 *identity = p->reply ? &p->src_identity : &p->dst_identity, unnamed = *identity;
	int denied;

	if (!may_have_names(unnamed, p->reply ? p->src_prefix_identity : p->dst_prefix_identity)) {
		p->named = 0;
		return;
	}
	if (p->named) {
		*identity = p->named;
		p->l7 |= L7_TRIAL;
		denied = judge_direction(p, word, 0, DIR_EGRESS);
		p->l7 &= ~L7_TRIAL;
		if (!denied)
			return;
	}
	p->named = find_names(p);
	*identity = p->named ?: unnamed;
}
