/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The identities of DNS names, which the proxy gives to outside addresses. They count only
 * for the responder of a flow, because only egress rules can have names.
 */
#pragma once
#include "clock.h"
#include "endpoint.h"
#include "policy.h"

/* The entry of an address for a pod; NULL: none counts now. */
static __always_inline struct pod_name *find_pod_name(const __be32 *addr, __u8 family, const struct endpoint_config *pod,
						      __u32 endpoint, __u32 now)
{
	struct pod_name_key key;
	struct pod_name *entry;

	copy_address(key.addr, addr);
	key.ifindex = pod->ifindex;
	key.endpoint = endpoint;
	key.family = family;
	entry = bpf_map_lookup_elem(&weir_podnames, &key);
	return entry && (now < entry->expires || now < entry->used_until) ? entry : NULL;
}

/* The identity of the names that an address has for a pod; 0: it has none now. */
static __always_inline __u32 names_of(const __be32 *addr, __u8 family, const struct endpoint_config *pod, __u32 endpoint,
				      __u32 now)
{
	const struct pod_name *entry = find_pod_name(addr, family, pod, endpoint, now);

	return entry ? entry->identity : 0;
}

/* The same for the responder of the packet's flow, whose initiator is the endpoint. */
OUT_OF_LINE int find_names(const struct packet *p, __u32 endpoint)
{
	const struct endpoint_config *pod = lookup_config(endpoint);

	return p && pod ? names_of(p->reply ? p->saddr : p->daddr, p->family, pod, endpoint, now_seconds()) : 0;
}

/* Keeps the destination of a new, allowed flow open for its pod. If the entry's memory passes
 * to another one meanwhile, that one counts as used once. */
OUT_OF_LINE int prolong_names(const struct packet *p, __u32 endpoint, __u32 now)
{
	const struct endpoint_config *pod;
	struct pod_name *entry;

	if (!p || !p->named)
		return 0;
	pod = lookup_config(endpoint);
	entry = pod ? find_pod_name(p->daddr, p->family, pod, endpoint, now) : NULL;
	if (entry && entry->used_until < now + entry->idle)
		entry->used_until = now + entry->idle;
	return 0;
}

/* Pods, nodes and closed addresses keep their identities. */
static __always_inline bool may_have_names(__u32 identity, __u32 prefix_identity)
{
	return !is_closed(identity, prefix_identity) &&
	       (identity == prefix_identity || identity == IDENTITY_WORLD_IPV4 || identity == IDENTITY_WORLD_IPV6);
}

/* Gives the responder the identity of its names; its prefix identity stays. p->named is the
 * identity that the flow has had so far. That one stays while the initiator's policy
 * allows it, so a flow outlives its DNS answer but not its rule. */
static __always_inline void name_responder(struct packet *p, const struct side *initiator)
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
		denied = judge_direction(p, initiator->word, 0, DIR_EGRESS);
		p->l7 &= ~L7_TRIAL;
		if (!denied)
			return;
	}
	p->named = find_names(p, initiator->endpoint);
	*identity = p->named ?: unnamed;
}
