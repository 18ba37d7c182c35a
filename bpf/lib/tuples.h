/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Who owns the tuple between a client's port and a backend.
 *
 * A client may use one port for several addresses that lead to the same backend. The replies would
 * look alike, so the later flow moves to another source port, as it does with netfilter. If the
 * port p of a pod moves to q, its translations are:
 *
 *   LB_FORWARD  client:p, frontend -> backend, q
 *   LB_REVERSE  client:q, backend  -> frontend, p
 *
 * A moved direct flow has the backend as its frontend. Conntrack, policy and the proxy see only q.
 * Two flows that claim a tuple at the same moment need no lock: LB_REVERSE names one of them, and
 * the other moves when it repeats its first packet. nat.h has the records of outside clients.
 */
#pragma once
#include "rewrite.h"
#include "translations.h"

#define MOVE_TRIES 32
#define FIRST_PRIVILEGED_MOVE 600
#define FIRST_MOVED_PORT 1024
#define LAST_MOVED_PORT 9999 /* netfilter gets those up to the ephemeral ports; see pkg/datapath/ruleset */
#define LAST_ACK_SECONDS 2   /* for which a closed connection may still have segments on their way */

/* Beside CT_* in the result of flow_flags. */
#define FLOW_INBOUND (1 << 16) /* the second end opened it */
#define FLOW_CLOSED  (1 << 17) /* by both ends, or reset */
#define FLOW_ENDED   (1 << 18) /* closed since LAST_ACK_SECONDS */
#define FLOW_SILENT  (1 << 19) /* chained mode: netfilter may have forgotten this answered UDP flow */
#define FLOW_EXPIRED (1 << 20) /* chained mode: netfilter has forgotten this imported UDP flow, or is about to */

#define NETFILTER_SECONDS 27 /* a little less than it keeps a short UDP flow */

/* A little more than the seconds by which the entry of an imported UDP flow outlasts that of netfilter. */
#define OUTLASTS_ANSWERED 13
#define OUTLASTS_OTHER 33

/* In the order of preference for a new flow. */
enum tuple_state {
	TUPLE_OWN_OPEN,
	TUPLE_OWN, /* an earlier flow of the same client's port and frontend had it */
	TUPLE_FREE,
	TUPLE_RECENT, /* another flow has probably ended; it is taken only if no other port is free */
	TUPLE_BUSY,
};

/* The live entry under a key of flow_backup_key, or else its backup. */
static __always_inline const struct ct_entry *peek_flow(const struct backup_key *key)
{
	const struct ct_entry *e = find_flow((const void *)key, key->kind == BACKUP_CT4 ? FAMILY_V4 : FAMILY_V6);

	if (!e)
		return find_backup(key, now_seconds());
	return now_seconds() < e->expires ? e : NULL;
}

/* For a closing flow with this time of expiry. */
static __always_inline int closed_flags(__u32 expires)
{
	__u32 left = expires - now_seconds();

	if (left > TIMEOUT_CLOSING)
		return 0;
	return left > TIMEOUT_CLOSING - LAST_ACK_SECONDS ? FLOW_CLOSED : FLOW_CLOSED | FLOW_ENDED;
}

/* FLOW_SILENT and FLOW_EXPIRED of an open flow. Until its first packet, the expiry of an imported
 * entry does not tell its silence. */
static __always_inline int idle_flags(const struct ct_entry *e)
{
	__u32 now = now_seconds();
	__u32 left = e->expires - now;
	int flags = 0;

	if (e->packets && left < TIMEOUT_ANSWERED - NETFILTER_SECONDS)
		flags |= FLOW_SILENT;
	if (left < (e->flags & CT_SEEN_REPLY ? OUTLASTS_ANSWERED : OUTLASTS_OTHER))
		flags |= FLOW_EXPIRED;
	return flags;
}

/* The flags of the conntrack entry between two ends; -1: there is none. */
OUT_OF_LINE int flow_flags(const struct lb_addr *a, const struct lb_addr *b)
{
	const struct ct_entry *e;
	struct backup_key key __attribute__((aligned(8))) = {};
	volatile __u32 side; /* in the four bytes of stack that the key leaves */
	__u32 flags;

	if (!a || !b)
		return -1;
	if (a->family == FAMILY_V4)
		side = make_key((void *)&key, FAMILY_V4, a->addr, b->addr, a->port, b->port, a->protocol);
	else
		side = make_key((void *)&key, FAMILY_V6, a->addr, b->addr, a->port, b->port, a->protocol);
	key.kind = backup_kind_of(a->family);
	e = peek_flow(&key);
#if defined(ENABLE_L7) || defined(MAY_MEET_PROXY)
	if (!e) {
		set_key_leg((void *)&key, a->family, LEG_CLIENT);
		e = peek_flow(&key);
	}
#endif
	if (!e)
		return -1;
	flags = e->flags | ((e->flags ^ side) & CT_INITIATOR_1) * FLOW_INBOUND;
#ifdef CHAINED
	if (!(flags & CT_CLOSING))
		return flags | idle_flags(e);
#endif
	return flags & CT_CLOSING ? flags | closed_flags(e->expires) : flags;
}

static __always_inline bool is_open(int flags)
{
	return flags >= 0 && !(flags & CT_CLOSING);
}

/* Whether the first end of flow_flags has opened the flow through a translation. */
static __always_inline bool is_translated(int flags)
{
	return (flags & (CT_SERVICE | FLOW_INBOUND)) == CT_SERVICE;
}

/* The state of a tuple on which another flow has these flags. */
static __always_inline enum tuple_state state_of_rival(int flags)
{
	if (flags & FLOW_ENDED) /* also -1 */
		return TUPLE_FREE;
	return flags & FLOW_CLOSED ? TUPLE_RECENT : TUPLE_BUSY;
}

/* The state of a tuple by its record alone. It is a function of its own, so that its stack and that
 * of flow_flags do not add up. A record has a backup from the first answer until the flow closes. */
OUT_OF_LINE int recorded_state(const struct lb_flow_key *sent, const struct lb_addr *backend, __u32 moved)
{
	const struct lb_flow *owner;
	struct lb_flow_key key;

	if (!sent || !backend)
		return TUPLE_BUSY;
	key.client = sent->client;
	key.peer = *backend;
	if (moved)
		key.client.port = moved;
	owner = lb_find(&key, LB_REVERSE);
	if (!owner)
		return TUPLE_FREE;
	if (same_end(&owner->to, &sent->peer) && owner->used == (moved ? sent->client.port : 0))
		return find_backup(&key, now_seconds()) ? TUPLE_OWN_OPEN : TUPLE_OWN;
	return find_backup(&key, now_seconds()) ? TUPLE_BUSY : TUPLE_RECENT;
}

/* The state of a tuple for a pod's translated flow. sent has the client and the frontend. moved is
 * the source port of the tuple; 0: that of the client. */
OUT_OF_LINE int tuple_state(const struct lb_flow_key *sent, const struct lb_addr *backend, __u32 moved)
{
	struct lb_addr client;
	int flags, recorded;

	if (!sent || !backend || !addresses_differ(sent->client.addr, backend->addr)) /* a hairpin flow has no entry */
		return recorded_state(sent, backend, moved);
	client = sent->client;
	if (moved)
		client.port = moved;
	flags = flow_flags(&client, backend);
	if (flags < 0 || !(flags & (CT_SERVICE | FLOW_INBOUND)))
		return state_of_rival(flags);
	recorded = recorded_state(sent, backend, moved);
	if (recorded > TUPLE_FREE || (recorded == TUPLE_FREE && !is_translated(flags))) /* else its record was evicted */
		return state_of_rival(flags);
	return is_open(flags) ? TUPLE_OWN_OPEN : TUPLE_OWN;
}

/* The same on all nodes. */
static __always_inline __u32 hash_end(const struct lb_addr *end, __u32 hash)
{
	const __u32 golden = 0x9e3779b1; /* 2^32 divided by the golden ratio */

	hash ^= end->port;
	for (int i = 0; i < 4; i++) {
		hash = (hash ^ end->addr[i]) * golden;
		hash ^= hash >> 15;
	}
	return hash;
}

/* The port of a flow's try to move. It is not random, so that a repeated packet finds it again.
 * Servers such as NFS trust privileged ports, so a port keeps its class. */
OUT_OF_LINE int port_to_try(const struct lb_addr *client, const struct lb_addr *frontend, __u32 try)
{
	__u32 hash;

	if (!client || !frontend)
		return 0;
	hash = hash_end(frontend, hash_end(client, try << 16));
	if (bpf_ntohs(client->port) < FIRST_MOVED_PORT)
		return bpf_htons(FIRST_PRIVILEGED_MOVE + hash % (FIRST_MOVED_PORT - FIRST_PRIVILEGED_MOVE));
	return bpf_htons(FIRST_MOVED_PORT + hash % (LAST_MOVED_PORT + 1 - FIRST_MOVED_PORT));
}

/* The worst state that a try accepts. */
static __always_inline int accepted_at(__u32 try)
{
	return TUPLE_FREE + try / (MOVE_TRIES / 2);
}
