/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Reads the run of a frontend, which is the sorted list of its backends. */
#pragma once
#include "common.h"
#include "drop_reasons.h"
#include "maps.h"
#include <linux/in.h>
#include <bpf/bpf_endian.h>

#define LB_INDEX_BITS 16 /* of the index of a backend */

/* The bits of lb_service.affinity. LISTED_* mark the entries of exposed.h; the highest byte is also
 * what the protocol in their key differs by. */
#define AFFINITY_SECONDS 0xfffff
#define LISTED_NODE_PORT (1u << 20)    /* the key has the address 0 */
#define LISTED_GUARDED   (1u << 21)    /* the frontend has source ranges */
#define LISTED_RANGES    (0x20u << 24) /* the entry lists those ranges */
#define LISTED_EXPOSED   (0x40u << 24)

/* The search for the backend of a flow. */
struct lb_choice {
	struct lb_service service;
	struct lb_flow_key key; /* client and frontend */
	struct lb_addr backend;
};

/* The key under which a frontend is listed, by the LISTED_* flags of its entry. It has no jumps. */
static __always_inline void list_as(struct lb_addr *key, const struct lb_addr *frontend, __u32 listed)
{
	__u32 keep = opaque(listed / LISTED_NODE_PORT & 1) - 1;

	for (int i = 0; i < 4; i++)
		key->addr[i] = frontend->addr[i] & keep;
	key->port = frontend->port;
	key->protocol = frontend->protocol ^ listed >> 24;
	key->family = frontend->family;
}

static __always_inline __u32 affinity_of(const struct lb_service *service)
{
	return service->affinity & AFFINITY_SECONDS;
}

static __always_inline const struct lb_addr *backend_at(const struct lb_choice *c, __u32 index)
{
	struct lb_backend_key key = { .run = c->service.run, .index = index };

	list_as(&key.frontend, &c->key.peer, c->service.affinity);
	return bpf_map_lookup_elem(&weir_backends, &key);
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

/* The index of the last backend that does not sort after c->backend, or else 0. The binary search does
 * not branch on a comparison, because the verifier would follow each combination. */
OUT_OF_LINE int last_not_above(const struct lb_choice *c)
{
	__u32 index = 0, left = c ? c->service.count : 0;

#pragma nounroll
	for (int i = 0; i < LB_INDEX_BITS && left > 1; i++) {
		__u32 half = left / 2;

		index += half & (opaque((__u32)compare_backend(c, index + half) >> 31) - 1);
		left -= half;
	}
	return index;
}

/* The index of c->backend; -1: the frontend does not have it any more. */
static __always_inline int backend_index(const struct lb_choice *c)
{
	int index = last_not_above(c);

	return compare_backend(c, index) ? -1 : index;
}

/* A UDP frontend lists its terminating backends under this protocol; see pkg/maps/lbmap. */
#define PROTOCOL_DRAINING 253

/* Whether c->backend gets no new flows, but still serves those that it has. */
OUT_OF_LINE int is_draining(struct lb_choice *c)
{
	const struct lb_service *draining;
	struct lb_addr key;
	int index = -1;

	if (!c || c->key.peer.protocol != IPPROTO_UDP)
		return false;
	c->key.peer.protocol = PROTOCOL_DRAINING;
	list_as(&key, &c->key.peer, c->service.affinity);
	draining = bpf_map_lookup_elem(&weir_services, &key);
	if (draining) {
		__u64 run = c->service.run;
		__u32 count = c->service.count;

		c->service.run = draining->run;
		c->service.count = draining->count;
		index = backend_index(c);
		c->service.run = run;
		c->service.count = count;
	}
	c->key.peer.protocol = IPPROTO_UDP;
	return index >= 0;
}

/* Whether an open flow may stay with c->backend. */
static __always_inline bool still_serves(struct lb_choice *c)
{
	return backend_index(c) >= 0 || is_draining(c);
}
