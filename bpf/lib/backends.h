/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The table of translations, and the choice of a backend for a new flow. See lb.h. */
#pragma once
#include "rewrite.h"
#include "runs.h"

#define LB_TRIES 4 /* backends that a flow tries if its tuple is in use */

/* The table of translations; NULL while the node has no Services. */
static __always_inline void *lb_table(void)
{
	__u32 only = 0;

	return bpf_map_lookup_elem(&weir_svcflows, &only);
}

/* The translations of pods that are their own backends. No NetworkPolicy can stop a flood
 * of these, so they must not take the room of other flows. */
static __always_inline void *hairpin_table(void)
{
	__u32 only = 0;

	return bpf_map_lookup_elem(&weir_hairpins, &only);
}

/* The table for a flow of the key's client with a backend. */
static __always_inline void *table_for(const struct lb_flow_key *key, const struct lb_addr *backend)
{
	return addresses_differ(key->client.addr, backend->addr) ? lb_table() : hairpin_table();
}

static __always_inline struct lb_flow *lb_find(struct lb_flow_key *key, const enum lb_kind kind)
{
	void *table = kind == LB_REVERSE ? table_for(key, &key->peer) : lb_table();
	struct lb_flow *flow;

	key->kind = kind;
	flow = table ? bpf_map_lookup_elem(table, key) : NULL;
	if (flow || kind != LB_FORWARD)
		return flow;
	table = hairpin_table();
	return table ? bpf_map_lookup_elem(table, key) : NULL;
}

static __always_inline int lb_store(struct lb_flow_key *key, const enum lb_kind kind, const struct lb_flow *flow)
{
	void *table = kind == LB_REVERSE ? table_for(key, &key->peer) : lb_table();

	key->kind = kind;
	if (kind == LB_FORWARD && table && !addresses_differ(key->client.addr, flow->to.addr)) {
		bpf_map_delete_elem(table, key); /* a former backend would hide this one */
		table = hairpin_table();
	}
	return !table || bpf_map_update_elem(table, key, flow, BPF_ANY) ? -DROP_CT_CREATE : 0;
}

/* The flags of the conntrack entry between two ends; -1: there is none. */
OUT_OF_LINE int flow_flags(const struct lb_addr *a, const struct lb_addr *b)
{
	const struct ct_entry *e;
	union ct_key key;

	if (!a || !b)
		return -1;
	if (a->family == FAMILY_V4) {
		make_key(&key, FAMILY_V4, a->addr, b->addr, a->port, b->port, a->protocol);
		e = find_flow(&key, FAMILY_V4);
	} else {
		make_key(&key, FAMILY_V6, a->addr, b->addr, a->port, b->port, a->protocol);
		e = find_flow(&key, FAMILY_V6);
	}
#ifdef ENABLE_L7
	if (!e || now_seconds() >= e->expires) {
		set_key_leg(&key, a->family, LEG_CLIENT);
		e = find_flow(&key, a->family);
	}
#endif
	return e && now_seconds() < e->expires ? (int)e->flags : -1;
}

static __always_inline bool is_open(int flags)
{
	return flags >= 0 && !(flags & CT_CLOSING);
}

/* Whether the client's port reached c->backend through another frontend last. */
OUT_OF_LINE int has_other_frontend(const struct lb_choice *c)
{
	if (!c)
		return 0;
	struct lb_flow_key key = { .client = c->key.client, .peer = c->backend };
	const struct lb_flow *back = lb_find(&key, LB_REVERSE);

	return back && !same_end(&back->to, &c->key.peer);
}

/* The index of the backend that a flow tries first. It is not random, so that packets which
 * race agree, and so that a flow that was pushed out of the table finds its backend again. */
static __always_inline __u32 first_choice(const struct lb_choice *c)
{
	const __u32 golden = 0x9e3779b1; /* 2^32 divided by the golden ratio */
	__u32 hash = c->key.client.port;

	for (int i = 0; i < 4; i++) {
		hash = (hash ^ c->key.client.addr[i]) * golden;
		hash ^= hash >> 15;
	}
	return (__u64)hash * c->service.count >> 32;
}

OUT_OF_LINE int store_affinity(struct lb_choice *c)
{
	if (!c)
		return 0;
	struct lb_flow flow = { c->backend, now_seconds() };

	return lb_store(&c->key, LB_AFFINITY, &flow);
}

/* The index of the client's last backend, if that still counts; else index. */
static __always_inline __u32 with_affinity(struct lb_choice *c, __u32 index)
{
	__be16 port = c->key.client.port;
	const struct lb_flow *last;
	int found;

	c->key.client.port = 0;
	last = lb_find(&c->key, LB_AFFINITY);
	if (last && now_seconds() <= last->used + c->service.affinity) {
		c->backend = last->to;
		found = backend_index(c);
		if (found >= 0)
			index = found;
	}
	if (!load_backend(c, index))
		store_affinity(c); /* without room the next connection chooses again */
	c->key.client.port = port;
	return index;
}

/* Chooses the backend of a new flow. The client's port may already have a flow with a backend,
 * directly or through another frontend, and the replies of the two would look alike. If no
 * other backend is left, TCP is dropped, and UDP takes the replies over. */
OUT_OF_LINE int choose_backend(struct lb_choice *c)
{
	__u32 index;
	int flags;

	if (!c || !c->service.count)
		return -DROP_NO_SERVICE_BACKEND;
	index = first_choice(c);
	if (c->service.affinity)
		index = with_affinity(c, index);
#pragma nounroll
	for (int i = 0; i < LB_TRIES; i++) {
		if (load_backend(c, (index + i) % c->service.count))
			return -DROP_NO_SERVICE_BACKEND;
		flags = flow_flags(&c->key.client, &c->backend);
		if (!is_open(flags) || ((flags & CT_SERVICE) && !has_other_frontend(c)))
			return 0;
	}
	return c->backend.protocol == IPPROTO_TCP ? -DROP_SERVICE_COLLISION : load_backend(c, index);
}
