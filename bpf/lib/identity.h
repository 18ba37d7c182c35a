/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* From an address to who (identity) and where (prefix identity). */
#pragma once
#include "address.h"
#include "clients.h"
#include "config.h"
#include "maps.h"
#include "parse.h"

#define IDENTITY_HOST 1
#define IDENTITY_REMOTE_NODE 6
#define IDENTITY_KUBE_APISERVER 7
#define IDENTITY_WORLD_IPV4 9
#define IDENTITY_WORLD_IPV6 10
#define IDENTITY_UNKNOWN_PEER_POD 95 /* in the pod ranges of another cluster */
#define IDENTITY_FORWARDED_IPV4 96
#define IDENTITY_FORWARDED_IPV6 97
#define IDENTITY_UNKNOWN_POD 98 /* in the pod prefix of another node; see pkg/node/cluster */
#define IDENTITY_CLOSED 99 /* what the agent could not give an identity; see pkg/ipcache */

static __always_inline bool is_unknown_pod(__u32 identity)
{
	return identity == IDENTITY_UNKNOWN_POD || identity == IDENTITY_UNKNOWN_PEER_POD;
}

static __always_inline bool is_forwarded_client(__u32 prefix_identity)
{
	return (prefix_identity | 1) == IDENTITY_FORWARDED_IPV6;
}

static __always_inline bool is_world(__u32 identity)
{
	return identity == IDENTITY_WORLD_IPV4 || identity == IDENTITY_WORLD_IPV6 || identity >= 1 << 24;
}

static __always_inline bool is_other_node(__u32 identity)
{
	return identity == IDENTITY_REMOTE_NODE || identity == IDENTITY_KUBE_APISERVER;
}

static __always_inline bool is_node(__u32 identity)
{
	return identity == IDENTITY_HOST || is_other_node(identity);
}

/* For an address that no local pod has. One that the trie does not know is the world. So
 * is the node's own, except in packets that were made on the node. A client that another node has
 * masqueraded is one of its pods, or in chained mode an outside one. */
static __always_inline void identify_remote(const __be32 *addr, __u8 family, __u8 origin, __u32 *identity,
					    __u32 *prefix_identity)
{
	struct ipcache_key key = { .family = family };
	struct ipcache_entry *entry;

	*identity = family == FAMILY_V4 ? IDENTITY_WORLD_IPV4 : IDENTITY_WORLD_IPV6;
	*prefix_identity = 0;
	if (origin == ORIGIN_FORGED)
		return;
	key.prefixlen = family == FAMILY_V4 ? 64 : 160;
	for (int i = 0; i < 4; i++)
		key.ip6[i] = addr[i];
	entry = bpf_map_lookup_elem(&weir_ipcache, &key);
	if (!entry)
		return;
	if (IS_CHAINED && (origin & ORIGIN_FORWARDED) && is_node(entry->identity)) {
		*prefix_identity = family == FAMILY_V4 ? IDENTITY_FORWARDED_IPV4 : IDENTITY_FORWARDED_IPV6;
		return;
	}
	if ((origin & ORIGIN_FORWARDED) && is_other_node(entry->identity)) {
		*identity = IDENTITY_UNKNOWN_POD;
		return;
	}
	if (entry->identity != IDENTITY_HOST || !(origin & ORIGIN_OUTSIDE))
		*identity = entry->identity;
	*prefix_identity = entry->prefix_identity;
}

/* Whether an address is the world's: not that of a node or a known pod, nor one that nodes give to the
 * clients which they forward. */
static __always_inline bool is_beyond_cluster(const __be32 *addr, const __u8 family)
{
	__be32 whole[4] = {};
	__u32 identity, prefix_identity;

	for (int i = 0; i < address_words(family); i++)
		whole[i] = addr[i];
	identify_remote(whole, family, ORIGIN_HERE, &identity, &prefix_identity);
	if (is_forwarded_client(prefix_identity))
		return false;
	return is_world(identity);
}

/* For a local pod, without a lookup. Returns false if weir_lxc must be asked. */
static __always_inline bool identify_local(const struct endpoint_config *config, __u32 *identity, __u32 *prefix_identity)
{
	__u64 both = *(const volatile __u64 *)&config->identities;

	*identity = both;
	*prefix_identity = both >> 32;
	return both;
}

/* The addresses of local pods are in weir_lxc; the trie is asked only on a miss. */
static __always_inline void identify_peer(const __be32 *addr, __u8 family, __u8 origin, __u32 *identity,
					  __u32 *prefix_identity)
{
	struct endpoint_info *info = origin == ORIGIN_FORGED ? NULL : lookup_endpoint(addr, family);

	if (info) {
		*identity = info->identity;
		*prefix_identity = info->prefix_identity;
	} else {
		identify_remote(addr, family, origin, identity, prefix_identity);
	}
}

/* The endpoint whose program runs has its identity from its own constants
 * until it is exposed; its prefix identity is in weir_lxc. */
static __always_inline void identify_owner(const __be32 *addr, const struct packet *p, __u32 *identity,
					   __u32 *prefix_identity)
{
	struct endpoint_info *info = lookup_endpoint(addr, p->family);

	*identity = p->owner_identity;
	*prefix_identity = 0;
	if (info && info->id == p->owner) {
		*identity = info->identity;
		*prefix_identity = info->prefix_identity;
	}
}

/* Gives the end that is a forwarded client the identities of its own address, if that is known. */
static __always_inline void identify_client(struct packet *p)
{
	union { /* the stack has no room for both */
		struct lb_flow_key flow;
		struct ipcache_key prefix;
	} key __attribute__((aligned(8)));
	const struct ipcache_entry *entry;
	const struct lb_flow *record;
	__u32 identity, where = 0;
	const bool from_client = is_forwarded_client(p->src_prefix_identity);

	client_key(&key.flow, p, from_client);
	record = find_client(&key.flow);
	if (!record)
		return;

	key.prefix = (struct ipcache_key){ .prefixlen = 160, .family = p->family };
	copy_address(key.prefix.ip6, record->to.addr);
	entry = bpf_map_lookup_elem(&weir_ipcache, &key.prefix);
	identity = p->family == FAMILY_V4 ? IDENTITY_WORLD_IPV4 : IDENTITY_WORLD_IPV6;
	if (entry) {
		identity = entry->identity;
		where = entry->prefix_identity;
	}
	if (is_node(identity)) /* it keeps only the rights of its address */
		identity = p->family == FAMILY_V4 ? IDENTITY_WORLD_IPV4 : IDENTITY_WORLD_IPV6;
	if (!is_world(identity)) /* the address has gone to a pod since */
		return;

	*(from_client ? &p->src_identity : &p->dst_identity) = identity;
	*(from_client ? &p->src_prefix_identity : &p->dst_prefix_identity) = where;
	p->identified |= IDENTIFIED_CLIENT;
}

/* Fills in the identities of both ends. */
OUT_OF_LINE int identify(struct packet *p)
{
	if (!p)
		return 0;
	if (p->hook == DIR_EGRESS) {
		identify_owner(p->saddr, p, &p->src_identity, &p->src_prefix_identity);
		identify_peer(p->daddr, p->family, p->origin, &p->dst_identity, &p->dst_prefix_identity);
	} else {
		identify_peer(p->saddr, p->family, p->origin, &p->src_identity, &p->src_prefix_identity);
		identify_owner(p->daddr, p, &p->dst_identity, &p->dst_prefix_identity);
	}
	p->identified = 1;
#ifdef KNOWS_CLIENTS
	if (unlikely(is_forwarded_client(p->src_prefix_identity) || is_forwarded_client(p->dst_prefix_identity)))
		identify_client(p);
#endif
	return 0;
}
