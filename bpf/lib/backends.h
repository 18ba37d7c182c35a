/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The choice of a backend for a new flow. See lb.h. */
#pragma once
#include "rewrite.h"
#include "runs.h"
#include "translations.h"

#define LB_TRIES 4 /* backends that a flow tries if its tuple is in use */

/* The live entry under a key of flow_backup_key, or else its backup. */
static __always_inline const struct ct_entry *peek_flow(const struct backup_key *key)
{
	const struct ct_entry *e = find_flow((const void *)key, key->kind == BACKUP_CT4 ? FAMILY_V4 : FAMILY_V6);

	if (!e)
		return find_backup(key, now_seconds());
	return now_seconds() < e->expires ? e : NULL;
}

/* The flags of the conntrack entry between two ends; -1: there is none. */
OUT_OF_LINE int flow_flags(const struct lb_addr *a, const struct lb_addr *b)
{
	const struct ct_entry *e;
	struct backup_key key __attribute__((aligned(8))) = {};

	if (!a || !b)
		return -1;
	if (a->family == FAMILY_V4)
		make_key((void *)&key, FAMILY_V4, a->addr, b->addr, a->port, b->port, a->protocol);
	else
		make_key((void *)&key, FAMILY_V6, a->addr, b->addr, a->port, b->port, a->protocol);
	key.kind = backup_kind_of(a->family);
	e = peek_flow(&key);
#ifdef ENABLE_L7
	if (!e) {
		set_key_leg((void *)&key, a->family, LEG_CLIENT);
		e = peek_flow(&key);
	}
#endif
	return e ? (int)e->flags : -1;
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

/* Sets c->backend to the client's last backend. Returns false if that does not count any more. */
OUT_OF_LINE int load_affinity(struct lb_choice *c)
{
	const struct lb_flow *last = c ? lb_find(&c->key, LB_AFFINITY) : NULL;

	if (!last || now_seconds() > last->used + c->service.affinity)
		return false;
	c->backend = last->to;
	return true;
}

/* The index of the client's last backend, if that still counts; else index. */
static __always_inline __u32 with_affinity(struct lb_choice *c, __u32 index)
{
	__be16 port = c->key.client.port;
	int found;

	c->key.client.port = 0;
	if (load_affinity(c)) {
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
