/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* What weir_epconfig says of a pod of this node: its policy word and the MAC of
 * its link.
 */
#pragma once
#include <linux/if_ether.h>
#include "address.h"
#include "parse.h"

static __always_inline struct endpoint_config *lookup_config(__u32 endpoint)
{
	return bpf_map_lookup_elem(&weir_epconfig, &endpoint);
}

static __always_inline bool has_flag(__u32 endpoint, __u32 flag)
{
	const struct endpoint_config *config = lookup_config(endpoint);

	return config && (config->flags & flag);
}

/* An IPv6 address on the stack must be aligned to 8. */
static __always_inline bool has_address(const struct endpoint_config *config, const __be32 *addr, const __u8 family)
{
	const word64 *own = (const word64 *)config->ip6, *other = (const word64 *)addr;

	return family == FAMILY_V4 ? config->ip4 == addr[0] : own[0] == other[0] && own[1] == other[1];
}

/* One end of a flow, as far as it is an endpoint of this node. */
struct side {
	__u64 word; /* policy word of the endpoint, read before anything else is looked up */
	__u32 endpoint; /* 0: it is none */
	__u32 settings; /* CONFIG_* */
};

static __always_inline struct side side_of(const volatile struct endpoint_config *config, __u32 endpoint)
{
	__u64 word = config->policy; /* first: the agent changes it after a setting */

	return (struct side){ word, endpoint, config->flags };
}

/* Reads the policy word of a local endpoint, and returns its configuration; NULL: it
 * has none. Called before the lookups that judge by the word, so that a race can only
 * cause one more judgement. */
static __always_inline struct endpoint_config *read_side(struct side *s, __u32 endpoint)
{
	struct endpoint_config *config = lookup_config(endpoint);

	if (!config)
		return NULL;
	*s = side_of(config, endpoint);
	return config;
}

/* The endpoint's MAC << 16 | its flags. */
static __always_inline __u64 link_word(const struct endpoint_config *config)
{
	return *(const word64 *)&config->flags;
}

static __always_inline void copy_mac(void *to, const void *from)
{
	__u16 *t = to;
	const __u16 *f = from;

	t[0] = f[0];
	t[1] = f[1];
	t[2] = f[2];
}

static __always_inline bool same_mac(const void *one, const void *other)
{
	const __u16 *a = one, *b = other;

	return a[0] == b[0] && a[1] == b[1] && a[2] == b[2];
}

/* A MAC that one link may have: neither zero nor a multicast one. */
static __always_inline bool is_unicast_mac(const __u16 *mac)
{
	return !(mac[0] & bpf_htons(0x0100)) && (mac[0] | mac[1] | mac[2]);
}

/* Reads the source MAC of a frame from the pod. The wire has one end, so what has the
 * pod's own address was sent by its link, to which a plugin that ran after ours, or the
 * pod, may have given another MAC. Returns false for one that no link has. */
static __always_inline bool note_mac(struct __sk_buff *skb, struct endpoint_config *config, bool own)
{
	const __u16 *seen = frame_start(skb) + ETH_ALEN;

	if ((void *)(seen + 3) > frame_end(skb))
		return false;
	if (likely(same_mac(seen, config->mac)))
		return true;
	if (!is_unicast_mac(seen))
		return false;
	if (own)
		copy_mac(config->mac, seen);
	return true;
}
