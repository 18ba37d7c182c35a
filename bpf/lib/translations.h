/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The tables of translations between frontends and backends. See lb.h. */
#pragma once
#include "backup.h"
#include "clock.h"
#include "drop_reasons.h"
#include "exposed.h"

/* The table of translations; NULL while the node has no Services. */
static __always_inline void *lb_table(void)
{
	return only_element(&weir_svcflows);
}

/* The translations of pods that are their own backends. No NetworkPolicy can stop a flood
 * of these, so they must not take the room of other flows. */
static __always_inline void *hairpin_table(void)
{
	return only_element(&weir_hairpins);
}

/* The table for a flow of the key's client with a backend. */
static __always_inline void *table_for(const struct lb_flow_key *key, const struct lb_addr *backend)
{
	return addresses_differ(key->client.addr, backend->addr) ? lb_table() : hairpin_table();
}

static __always_inline struct lb_flow *find_translation(const struct lb_flow_key *key, const enum lb_kind kind)
{
	void *table = kind == LB_REVERSE ? table_for(key, &key->peer) : lb_table();
	struct lb_flow *flow = table ? bpf_map_lookup_elem(table, key) : NULL;

	if (flow || kind != LB_FORWARD)
		return flow;
	table = hairpin_table();
	return table ? bpf_map_lookup_elem(table, key) : NULL;
}

/* Finds a translation, and restores it if it was evicted. */
static __always_inline const struct lb_flow *lb_find(struct lb_flow_key *key, const enum lb_kind kind)
{
	const struct lb_flow *flow;
	void *table;

	key->kind = kind;
	flow = find_translation(key, kind);
	if (likely(flow))
		return flow;
	flow = find_backup(key, read_clock());
	if (flow && kind != LB_AFFINITY && (table = table_for(key, kind == LB_REVERSE ? &key->peer : &flow->to)))
		bpf_map_update_elem(table, key, flow, BPF_NOEXIST);
	return flow;
}

static __always_inline int lb_store(struct lb_flow_key *key, const enum lb_kind kind, const struct lb_flow *flow)
{
	void *table = kind == LB_REVERSE ? table_for(key, &key->peer) : lb_table();

	key->kind = kind;
	if (kind == LB_FORWARD && table && !addresses_differ(key->client.addr, flow->to.addr)) {
		bpf_map_delete_elem(table, key); /* a former backend would hide this one */
		table = hairpin_table();
	}
	return !table || lru_update(table, key, flow) ? -DROP_CT_CREATE : 0;
}

/* Backs up the affinity of an established flow's client. key has the client and the frontend, b
 * the flow's accounts; both are overwritten. */
static __always_inline int back_up_affinity(struct lb_flow_key *key, struct backup *b)
{
	struct lb_service *service = (void *)b->value;
	const struct lb_flow *last;
	__u32 affinity;

	if (!find_exposed(&key->peer, service) && !find_listed(&key->peer, 0, service))
		return 0;
	affinity = affinity_of(service);
	if (!affinity)
		return 0;
	key->client.port = 0;
	key->kind = LB_AFFINITY;
	last = find_translation(key, LB_AFFINITY);
	if (!last)
		return 0;
	__builtin_memcpy(b->value, last, sizeof(*last));
	b->client = key->client;
	b->server = last->to;
	b->expires = last->used + affinity + 1;
	for (int i = 0; i < 2; i++)
		b->account[i] |= 2 * POOL_OTHER * BACKUP_ACCOUNTS;
	return set_backup((void *)key, b, true);
}

/* Calls set_backup for both translations of the flow between the ends of b. key is scratch space. */
OUT_OF_LINE int back_up_translations(struct lb_flow_key *key, struct backup *b, __u32 first)
{
	const struct lb_flow *flow;

	if (!key || !b)
		return 0;
	key->client = b->client;
	key->peer = b->server;
	flow = lb_find(key, LB_REVERSE);
	if (!flow)
		return 0;
	__builtin_memcpy(b->value, flow, sizeof(*flow));
	if (set_backup((void *)key, b, first))
		return 0;
	__builtin_memcpy(&key->peer, b->value, sizeof(key->peer));
	key->client.port = ((struct lb_flow *)b->value)->used ?: key->client.port;
	flow = lb_find(key, LB_FORWARD);
	if (!flow || !same_end(&flow->to, &b->server) || (flow->used ?: key->client.port) != b->client.port)
		return 0; /* the client's port has a newer flow */
	__builtin_memcpy(b->value, flow, sizeof(*flow));
	set_backup((void *)key, b, false);
	return b->expires ? back_up_affinity(key, b) : 0;
}
