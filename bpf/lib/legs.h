/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The conntrack entries of a proxied flow, and its row.
 *
 * The proxy uses the client's address and, if it can, the client's port. So both of its
 * connections have the same tuple, and only the leg in the key tells them apart:
 *
 *                     from the initiator   from the responder
 *   on a pod's hook       LEG_CLIENT           LEG_SERVER
 *   from the proxy        LEG_SERVER           LEG_CLIENT
 *
 * A proxied flow has no entry of LEG_DIRECT. The fast path and all programs without L7
 * look only for that leg, so they can never let such a flow pass the proxy by.
 */
#pragma once
#include "flows.h"
#include "judgement.h"

static __always_inline bool has_sets(const struct packet *p)
{
	return p->sets[DIR_EGRESS][0] | p->sets[DIR_INGRESS][0];
}

/* Whether the flow can change between direct and proxied at this packet without breaking. */
static __always_inline bool may_switch(const struct packet *p)
{
	return p->protocol != IPPROTO_TCP || is_syn(p->tcp_flags);
}

static __always_inline void set_leg(struct packet *p, union ct_key *key, __u8 leg)
{
	p->leg = leg;
	set_key_leg(key, p->family, leg);
}

static __always_inline void make_row_key(struct row_key *key, const struct packet *p, const bool reply)
{
	copy_address(key->addr[reply], p->saddr);
	copy_address(key->addr[!reply], p->daddr);
	key->port[reply] = p->sport;
	key->port[!reply] = p->dport;
	key->protocol = p->protocol;
	key->family = p->family;
}

/* Records the judgement of a client leg for the proxy. Returns 0 on success. */
OUT_OF_LINE int write_row(const struct packet *p, const struct ct_entry *e, const struct judgement *j)
{
	if (!p || !e || !j)
		return 1;
	struct row_key key = {};
	struct flow_row row = {
		.identity = { p->reply ? p->dst_identity : p->src_identity, p->reply ? p->src_identity : p->dst_identity },
		.revision = { e->egress_revision, e->ingress_revision },
		.sets = { { p->sets[DIR_EGRESS][0], p->sets[DIR_EGRESS][1] }, { p->sets[DIR_INGRESS][0], p->sets[DIR_INGRESS][1] } },
		.endpoint = { j->initiator.endpoint, j->responder.endpoint },
		.audit = { j->initiator.settings & CONFIG_AUDIT, j->responder.settings & CONFIG_AUDIT },
	};

	if (p->reply)
		make_row_key(&key, p, true);
	else
		make_row_key(&key, p, false);
	return lru_update(&weir_rows, &key, &row);
}

/* Whether a packet of the client must be judged although its entry may be current: the row
 * was evicted, or two CPUs raced to write it, or the flow can leave the proxy now. */
OUT_OF_LINE int row_is_stale(const struct packet *p, const struct ct_entry *e)
{
	const struct flow_row *row;
	struct row_key key = {};

	if (!p || !e)
		return true;
	make_row_key(&key, p, false);
	row = bpf_map_lookup_elem(&weir_rows, &key);
	return !row || row->revision[0] != e->egress_revision || row->revision[1] != e->ingress_revision ||
	       (may_switch(p) && !(row->sets[0][0] | row->sets[1][0]));
}

OUT_OF_LINE int forget_flow(const union ct_key *key, __u32 family)
{
	struct backup_key at = {};

	if (!key)
		return 0;
	flow_backup_key(&at, key, family);
	return delete_flow(&at);
}

/* Whether the first packet of a direct flow may be a server's answer to the proxy, after both
 * legs were evicted or expired. It must not open a flow, because the client's requests would
 * pass the proxy by as replies. */
OUT_OF_LINE int is_stray_answer(struct packet *p, const struct judgement *j)
{
	__u32 named;

	if (!p || !j || p->leg != LEG_DIRECT || has_sets(p) ||
	    (p->protocol == IPPROTO_TCP ? is_syn(p->tcp_flags) : p->protocol != IPPROTO_UDP))
		return false;
	named = p->named;
	if (named) /* a client has no names */
		identify(p);
	p->named = 0;
	p->reply = true;
	p->l7 |= L7_TRIAL;
	if (j->initiator.endpoint)
		judge_direction(p, j->initiator.word, j->initiator.endpoint, DIR_INGRESS);
	if (j->responder.endpoint && !has_sets(p)) {
		name_responder(p, &j->responder);
		judge_direction(p, j->responder.word, j->responder.endpoint, DIR_EGRESS);
	}
	p->l7 &= ~L7_TRIAL;
	p->reply = false;
	p->named = named;
	p->rule = 0; /* a drop from here on is no verdict of a rule */
	p->endpoint = p->owner;
	p->direction = p->hook;
	return has_sets(p);
}

/* Chooses the leg under which a flow is stored that was just allowed, in p and key. Returns
 * 0 or a negative drop reason. */
OUT_OF_LINE int place_flow(struct packet *p, union ct_key *key, struct ct_entry *e, const struct judgement *j)
{
	__u8 leg;

	if (!p || !key || !e || !j)
		return -DROP_CT_CREATE;
	e->named = p->named;
	leg = p->leg;
	if (p->l7 & L7_FROM_PROXY)
		leg = j->known ? leg : LEG_SERVER;
	else if (!j->known || leg == LEG_DIRECT || (leg == LEG_CLIENT && may_switch(p)))
		leg = has_sets(p) ? LEG_CLIENT : LEG_DIRECT;
	if (leg == LEG_CLIENT && write_row(p, e, j))
		return -DROP_CT_CREATE;
	if (leg == LEG_CLIENT && (p->identified & IDENTIFIED_CLIENT))
		share_client(p, false);
	if (leg == p->leg)
		return 0;
	if (p->leg == LEG_DIRECT) {
		forget_flow(key, p->family);
		if (j->known && !may_switch(p))
			p->l7 |= L7_LATE;
	} else { /* the former leg keeps its counts, and carries the proxy's last answers */
		e->packets = 1;
		e->bytes = p->length;
	}
	set_leg(p, key, leg);
	share_flow(key, p->family, e);
	return 0;
}

/* Sets the leg in p and key, and copies its live entry to e. Returns false if there is none. */
OUT_OF_LINE int read_leg(struct packet *p, union ct_key *key, __u32 leg, struct ct_entry *e)
{
	const struct ct_entry *live;

	if (!p || !key)
		return false;
	set_leg(p, key, leg);
	live = find_live(key, p->family, now_seconds());
	if (!live)
		return false;
	if (e)
		*e = *live;
	return true;
}

/* Whether the entry has the orientation that a packet of this leg needs: see the table above. */
static __always_inline bool fits_leg(const struct packet *p, const struct ct_entry *e, bool side, const __u8 leg)
{
	bool reply = side != !!(e->flags & CT_INITIATOR_1);

	return (reply == !!(p->l7 & L7_FROM_PROXY)) == (leg == LEG_CLIENT);
}

/* The server leg begins as a copy of the client leg, with the same verdict. So the proxy can
 * pass nothing that policy denies, and an evicted server leg comes back. */
static __always_inline int inherit_leg(struct packet *p, union ct_key *key, struct ct_entry *client, bool side)
{
	const struct ct_entry *server;
	bool opens = is_syn(p->tcp_flags) && (p->l7 & L7_FROM_PROXY);

	if (read_leg(p, key, LEG_SERVER, NULL) && !opens) {
		server = find_flow(key, p->family);
		if (server && fits_leg(p, server, side, LEG_SERVER))
			return 0;
	}
	client->flags &= opens ? CT_INITIATOR_1 | CT_OUTSIDE | CT_FORWARDED : ~(CT_STACK | CT_SERVICE | FLOW_UNPROTECTED);
	client->packets = client->bytes = 0;
	return store_flow(key, p->family, client) ? -DROP_CT_CREATE : 0;
}

/* The proxy opens a server leg from another port than the client's. The answers reach it only
 * if the client has no direct flow from that port. */
static __always_inline int claim_port(struct packet *p, union ct_key *key, struct ct_entry *room)
{
	if (read_leg(p, key, LEG_DIRECT, room)) {
		if ((room->flags & CT_CLOSING) != CT_CLOSING)
			return -DROP_PROXY_PORT_BUSY;
		forget_flow(key, p->family);
	}
	set_leg(p, key, LEG_SERVER);
	share_client(p, true);
	return 0;
}

/* Sets the leg of a packet in p and key. On a pod's hook it is called if there is no direct
 * entry. side is that of the source in the key. Returns 0 or a negative drop reason. */
OUT_OF_LINE int choose_leg(struct packet *p, union ct_key *key, __u32 side)
{
	struct ct_entry e = {};
	bool has_server;

	if (!p || !key)
		return -DROP_CT_CREATE;
	if (read_leg(p, key, LEG_CLIENT, &e)) {
		if (!fits_leg(p, &e, side, LEG_CLIENT))
			return inherit_leg(p, key, &e, side);
		if (!(p->l7 & L7_FROM_PROXY) && row_is_stale(p, &e))
			p->l7 |= L7_STALE;
		return 0;
	}
	has_server = read_leg(p, key, LEG_SERVER, &e);
	if (has_server && fits_leg(p, &e, side, LEG_SERVER))
		return 0;
	if (p->l7 & L7_FROM_PROXY)
		return has_server || !may_switch(p) ? -DROP_PROXY_LEG_LOST : claim_port(p, key, &e);
	set_leg(p, key, LEG_DIRECT);
	return 0;
}
