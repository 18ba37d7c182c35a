/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The table of translations, and the choice of a backend for a new flow. See lb.h. */
#pragma once
#include "rewrite.h"

#define LB_TRIES 4       /* backends that a flow tries if its tuple is in use */
#define LB_INDEX_BITS 16 /* of the index of a backend */

/* The table of translations; NULL while the node has no Services. */
static __always_inline void *lb_table(void)
{
	__u32 only = 0;

	return bpf_map_lookup_elem(&weir_svcflows, &only);
}

static __always_inline struct lb_flow *lb_find(struct lb_flow_key *key, const enum lb_kind kind)
{
	void *table = lb_table();

	key->kind = kind;
	return table ? bpf_map_lookup_elem(table, key) : NULL;
}

static __always_inline int lb_store(struct lb_flow_key *key, const enum lb_kind kind, const struct lb_flow *flow)
{
	void *table = lb_table();

	key->kind = kind;
	return !table || bpf_map_update_elem(table, key, flow, BPF_ANY) ? -DROP_CT_CREATE : 0;
}

/* The search for the backend of a flow. */
struct lb_choice {
	struct lb_service service;
	struct lb_flow_key key; /* client and frontend */
	struct lb_addr backend;
};

static __always_inline const struct lb_addr *backend_at(const struct lb_choice *c, __u32 index)
{
	struct lb_backend_key key = { c->service.run, index, c->key.peer };

	return bpf_map_lookup_elem(&weir_backends, &key);
}

/* Sets c->backend. Returns 0 or a negative drop reason. */
OUT_OF_LINE int load_backend(struct lb_choice *c, __u32 index)
{
	const struct lb_addr *b = c ? backend_at(c, index) : NULL;

	if (!b)
		return -DROP_NO_SERVICE_BACKEND;
	c->backend = *b;
	return 0;
}

/* Returns a negative number if c->backend sorts before the backend at the index, or if there
 * is none; 0 if they are equal; else a positive number. */
OUT_OF_LINE int compare_backend(const struct lb_choice *c, __u32 index)
{
	const struct lb_addr *b = c ? backend_at(c, index) : NULL;

	if (!b)
		return -1;
	for (int i = 0; i < 4; i++)
		if (c->backend.addr[i] != b->addr[i])
			return bpf_ntohl(c->backend.addr[i]) < bpf_ntohl(b->addr[i]) ? -1 : 1;
	return bpf_ntohs(c->backend.port) - bpf_ntohs(b->port);
}

/* The index of c->backend; -1: the frontend does not have it any more. The binary search does
 * not branch on a comparison, because the verifier would follow each combination. */
OUT_OF_LINE int backend_index(const struct lb_choice *c)
{
	__u32 index = 0, left = c ? c->service.count : 0;

#pragma nounroll
	for (int i = 0; i < LB_INDEX_BITS && left > 1; i++) {
		__u32 half = left / 2;

		index += half & (opaque((__u32)compare_backend(c, index + half) >> 31) - 1);
		left -= half;
	}
	return compare_backend(c, index) ? -1 : (int)index;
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
