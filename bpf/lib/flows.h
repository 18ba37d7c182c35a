/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The table of flows: its keys, and how flows are found and stored.
 *
 * After a start of the agent, programs that were loaded before go by the table of
 * then, until their endpoints are built again. If ours is another one, because its
 * size or its layout changed, both kinds of programs see packets of one flow. So we
 * look into the former table for what ours lacks, and write new flows, and what becomes
 * of them, into both.
 */
#pragma once
#include <bpf/bpf_endian.h>
#include "address.h"
#include "clients.h"
#include "maps.h"
#include "purges.h"
#include "translations.h"

/* Seconds that an idle flow is remembered. */
#define TIMEOUT_SYN 60            /* TCP, only SYNs seen */
#define TIMEOUT_ESTABLISHED 86400 /* TCP */
#define TIMEOUT_HALF_CLOSED 3600  /* backups and node ports of TCP that one end has closed; the other may have vanished */
#define TIMEOUT_CLOSING 10        /* TCP, closed by both ends or reset */
#define TIMEOUT_DIRECT_FIN 130    /* TCP of a node port whose client has closed, if the server's packets take another way */
#define TIMEOUT_ANSWERED udp_idle /* other protocols, after an answer */
#define TIMEOUT_OTHER 60          /* everything else */

/* The setting udp-idle-timeout, which the loader writes. netfilter keeps UDP for 120 s. */
volatile const __u32 udp_idle __attribute__((section(".rodata.node"))) = 130;

/* The timeout of a flow other than TCP with these CT_* flags. */
static __always_inline __u32 datagram_timeout(__u32 flags)
{
	return TIMEOUT_OTHER + (flags / CT_SEEN_REPLY & 1) * (TIMEOUT_ANSWERED - TIMEOUT_OTHER);
}

union ct_key {
	struct ct4_key v4;
	struct ct6_key v6;
} __attribute__((aligned(8))); /* for plain_key */

/* Writes the canonical key. Returns the side, 0 or 1, that the source is. It has no jumps,
 * because the side changes from packet to packet: the borrow of the subtraction
 * destination - source is the mask that swaps them. */
static __always_inline __u64 make_key(union ct_key *key, const __u8 family, const __be32 *saddr, const __be32 *daddr,
				      __be16 sport, __be16 dport, __u8 protocol)
{
	const int words = address_words(family);
	__u32 *k = (__u32 *)key, differ;
	__s64 swap = opaque((__s64)bpf_ntohs(dport) - bpf_ntohs(sport)) >> 32;

	for (int i = words - 1; i >= 0; i--)
		swap = opaque(swap + bpf_ntohl(daddr[i]) - bpf_ntohl(saddr[i])) >> 32;
	for (int i = 0; i < words; i++) {
		if (family == FAMILY_V6)
			barrier(); /* read them again: the stack has no room for a copy */
		differ = (saddr[i] ^ daddr[i]) & swap;
		k[i] = saddr[i] ^ differ;
		k[words + i] = daddr[i] ^ differ;
	}
	/* Whole words, as the hash function reads them: both ports; protocol, leg and pad. */
	differ = (sport ^ dport) & swap;
	k[2 * words] = (sport ^ differ) | (dport ^ differ) << 16;
	k[2 * words + 1] = protocol;
	return swap & 1;
}

static __always_inline void set_key_leg(union ct_key *key, __u8 family, __u8 leg)
{
	if (family == FAMILY_V4)
		key->v4.leg = leg;
	else
		key->v6.leg = leg;
}

static __always_inline struct ct_entry *find_flow(const union ct_key *key, const __u8 family)
{
	if (family == FAMILY_V4)
		return bpf_map_lookup_elem(&weir_ct4, &key->v4);
	return bpf_map_lookup_elem(&weir_ct6, &key->v6);
}

static __always_inline long store_flow(const union ct_key *key, const __u8 family, const struct ct_entry *e)
{
	if (family == FAMILY_V4)
		return lru_update(&weir_ct4, &key->v4, e);
	return lru_update(&weir_ct6, &key->v6, e);
}

/* The table that programs loaded before ours go by, if it has another size than ours. */
static __always_inline void *resized_table(const __u8 family)
{
	if (family == FAMILY_V4)
		return only_element(&weir_resized4);
	return only_element(&weir_resized6);
}

/* The table that programs loaded before ours go by, if it is one of layout 1. */
static __always_inline void *former_table(const __u8 family)
{
	if (family == FAMILY_V4)
		return only_element(&weir_former4);
	return only_element(&weir_former6);
}

/* Takes a live flow of the former table over as it stands: its revisions say whether it
 * is to be judged again. Returns 0 if there is none. */
OUT_OF_LINE int take_over(const union ct_key *key, __u32 family, __u32 now)
{
	void *table = resized_table(family);
	struct ct_entry e = {}, *known;
	struct ct_entry_1 *former;

	if (!key)
		return 0;
	if (table) {
		known = bpf_map_lookup_elem(table, key);
		return known && now < known->expires && !store_flow(key, family, known);
	}
	table = former_table(family);
	if (!table)
		return 0;
	former = bpf_map_lookup_elem(table, key);
	if (!former || now >= former->expires)
		return 0;
	e.packets = former->packets;
	e.bytes = former->bytes;
	e.expires = former->expires;
	e.flags = former->flags & ~CT1_OUTSIDE;
	if (former->flags & CT1_OUTSIDE)
		e.flags |= CT_OUTSIDE;
	e.egress_revision = former->egress_revision;
	e.ingress_revision = former->ingress_revision;
	e.egress_rule = former->egress_rule;
	e.ingress_rule = former->ingress_rule;
	return !store_flow(key, family, &e);
}

/* Writes a flow into the former table too, when it begins and when its state changes: its
 * next packet may pass through a program that knows no other. One that finds no room there
 * is judged as a new flow. */
OUT_OF_LINE int store_former(const union ct_key *key, __u32 family, const struct ct_entry *e)
{
	void *table = resized_table(family);
	struct ct_entry_1 former = {};

	if (!key || !e)
		return 0;
	if (table)
		return lru_update(table, key, e);
	table = former_table(family);
	if (!table)
		return 0;
	former.packets = e->packets;
	former.bytes = e->bytes;
	former.expires = e->expires;
	former.flags = e->flags & ~CT_OUTSIDE;
	if (e->flags & CT_OUTSIDE)
		former.flags |= CT1_OUTSIDE;
	former.egress_revision = e->egress_revision;
	former.ingress_revision = e->ingress_revision;
	former.egress_rule = e->egress_rule;
	former.ingress_rule = e->ingress_rule;
	return lru_update(table, key, &former);
}

static __always_inline bool has_former(const __u8 family)
{
	return unlikely(resized_table(family) || former_table(family));
}

/* Called when a flow begins and when its state changes. */
static __always_inline void share_flow(const union ct_key *key, const __u8 family, const struct ct_entry *e)
{
	if (has_former(family))
		store_former(key, family, e);
}

static __always_inline __u32 backup_kind_of(__u8 family)
{
	return BACKUP_CT4 + family - FAMILY_V4;
}

/* to must be zeroed. */
static __always_inline void flow_backup_key(struct backup_key *to, const union ct_key *key, __u8 family)
{
	if (family == FAMILY_V4)
		__builtin_memcpy(to->key, &key->v4, sizeof(key->v4));
	else
		__builtin_memcpy(to->key, &key->v6, sizeof(key->v6));
	to->kind = backup_kind_of(family);
}

static __always_inline const struct ct_entry *find_flow_backup(const union ct_key *key, __u8 family, __u32 now)
{
	struct backup_key at __attribute__((aligned(8))) = {};

	flow_backup_key(&at, key, family);
	return find_backup(&at, now);
}

/* Deletes the entry under a key of flow_backup_key, also from a former table and the backups, from which it would come back. */
static __always_inline int delete_flow(const struct backup_key *at)
{
	const __u8 family = at->kind == BACKUP_CT4 ? FAMILY_V4 : FAMILY_V6;
	void *table = resized_table(family);

	delete_backup(at);
	if (table)
		bpf_map_delete_elem(table, at);
	table = former_table(family);
	if (table)
		bpf_map_delete_elem(table, at);
	return family == FAMILY_V4 ? bpf_map_delete_elem(&weir_ct4, at) : bpf_map_delete_elem(&weir_ct6, at);
}

/* Puts an evicted entry back. Returns whether the flow has a backup. */
OUT_OF_LINE int restore_flow(const union ct_key *key, __u32 family, __u32 now)
{
	const struct ct_entry *e = key ? find_flow_backup(key, family, now) : NULL;

	if (likely(!e))
		return false;
	if (family == FAMILY_V4)
		bpf_map_update_elem(&weir_ct4, &key->v4, e, BPF_NOEXIST);
	else
		bpf_map_update_elem(&weir_ct6, &key->v6, e, BPF_NOEXIST);
	return true;
}

/* to must be zeroed. */
static __always_inline void key_end(struct lb_addr *to, const union ct_key *key, __u8 family, __u64 side)
{
	side = opaque(side) & 1;
	if (family == FAMILY_V6) {
		fill_end(to, key->v6.addr[side], key->v6.port[side], key->v6.protocol, family);
		return;
	}
	to->addr[0] = key->v4.addr[side];
	to->port = key->v4.port[side];
	to->protocol = key->v4.protocol;
	to->family = family;
}

/* Writes or deletes the backups of a flow, as the state of its entry demands. */
OUT_OF_LINE int back_up_flow(const union ct_key *key, __u32 family, struct ct_entry *e)
{
	struct backup_key at __attribute__((aligned(8))) = {};
	struct backup b = {};
	struct ct_entry *copy = (void *)b.value;
	int refused;

	if (!key || !e || !(e->flags & CT_SEEN_REPLY))
		return 0;
	__builtin_memcpy(copy, e, sizeof(*e));
	flow_backup_key(&at, key, family);
	key_end(&b.client, key, family, copy->flags);
	in_memory(&b); /* or clang keeps copies, for which the stack has no room */
	key_end(&b.server, key, family, ~copy->flags);
	in_memory(&b);
	if (b.server.protocol == IPPROTO_TCP ? !(copy->flags & CT_ESTABLISHED) : !outlasts_answer(&b.server))
		return 0;
	if (!(copy->flags & CT_CLOSING))
		b.expires = backup_expiry(copy->expires);
	else if ((copy->flags & CT_CLOSING) != CT_CLOSING && copy->expires > now_seconds() + TIMEOUT_OTHER) /* no reset */
		b.expires = backup_expiry(now_seconds() + TIMEOUT_HALF_CLOSED);
	copy->expires = b.expires;
	copy->flags &= ~FLOW_UNPROTECTED;
	set_accounts(&b, &b.client, &b.server);
	refused = set_backup(&at, &b, true);
	if (unlikely(refused || (e->flags & FLOW_UNPROTECTED)))
		mark_unprotected(&e->flags, &b, at.kind, refused);
	if (!refused && (e->flags & CT_SERVICE))
		back_up_translations((void *)&at, &b, false);
	else if (!refused && (e->flags & CT_BY_CLIENT))
		back_up_client((void *)&at, &b);
	return 0;
}

/* Whether an entry belongs to a former owner of one of its addresses. */
OUT_OF_LINE int is_purged(const union ct_key *key, __u32 family, const struct ct_entry *e)
{
	struct lb_addr end = {};

	if (!key || !e)
		return false;
#pragma nounroll
	for (__u32 responder = 0; responder < 2; responder++) {
		key_end(&end, key, family, e->flags ^ responder);
		end.port = end.protocol = 0;
		if (purge_covers(bpf_map_lookup_elem(&weir_purges, &end), e, responder ? e->ingress_revision : e->egress_revision,
				 (family == FAMILY_V4 ? key->v4.leg : key->v6.leg) == LEG_ROUTED))
			return true;
	}
	return false;
}

/* The flow's entry, unless it has expired or was purged. The fast path needs no such check, because
 * no purged entry has the revision of a present pod for its address. */
static __always_inline struct ct_entry *find_live(const union ct_key *key, const __u8 family, __u32 now)
{
	struct ct_entry *e = find_flow(key, family);

	if (unlikely(!e || now >= e->expires)) {
		if (!(has_former(family) && take_over(key, family, now)) && (e || !restore_flow(key, family, now)))
			return NULL;
		e = find_flow(key, family);
	}
	return e && unlikely(predates_a_purge(e)) && is_purged(key, family, e) ? NULL : e;
}
