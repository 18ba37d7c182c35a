/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The choice of a backend for a new flow. See lb.h. */
#pragma once
#include "runs.h"
#include "tuples.h"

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

	if (!last || now_seconds() > last->used + affinity_of(&c->service))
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

/* Chooses the backend of a new flow. Returns 0 or a negative drop reason. */
OUT_OF_LINE int choose_backend(struct lb_choice *c)
{
	if (!c || !c->service.count)
		return -DROP_NO_SERVICE_BACKEND;
	return load_backend(c, affinity_of(&c->service) ? with_affinity(c, first_choice(c)) : first_choice(c));
}
