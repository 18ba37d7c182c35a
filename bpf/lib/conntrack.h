/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The states of a flow, which has one entry for both directions, and the judgement of
 * flows that have none or whose policy moved on.
 */
#pragma once
#include "adopted.h"
#include "clock.h"
#include "flows.h"
#include "judgement.h"
#include "origin.h"
#ifdef ENABLE_L7
#include "legs.h"
#endif

_Static_assert(CT_CLOSING_RESP == CT_CLOSING_INIT << 1 && CT_ESTABLISHED >= TCP_SYN, "account computes with these bits");

/* The revision that an up-to-date entry holds for this end. A local endpoint
 * without policy has none, and matches no entry. */
static __always_inline __u32 current_revision(const struct side *s)
{
	__u32 revision = s->word >> 32;

	if (!s->endpoint)
		return 0;
	return revision ? revision : ~0u;
}

/* Whether the flow's last judgement was a denial: it has no revision at all. The
 * entry stays, because a packet that is on its way back would open the flow anew,
 * with the other end as its initiator, and for as long as the initiator goes on. A
 * local end's revision is never 0, so that every packet of the flow is judged
 * again. */
static __always_inline bool is_denied(const struct ct_entry *e)
{
	return !(e->egress_revision | e->ingress_revision);
}

/* Whether the packet belongs to the entry's flow. Two packets never ride what
 * the other end opened: a SYN of the responder, and an echo request. A SYN on a
 * flow that is closing opens a new one. (Nor does what came from outside ride what
 * the node opened from the same address; that is the caller's to see.) */
static __always_inline bool rides(const struct ct_entry *e, const struct packet *p, const __u8 family, bool reply)
{
	if (p->protocol == IPPROTO_TCP)
		return !is_syn(p->tcp_flags) || (!reply && !(e->flags & CT_CLOSING));
	if (is_icmp(family, p->protocol))
		return reply == (p->icmp_type == echo_reply(family));
	/* A datagram to a frontend opens its own flow, or its replies would not be translated. */
	return !(reply && (p->lb & LB_REQUEST) && !(e->flags & CT_SERVICE));
}

/* Counts the packet, and moves the flow's state and time on. reply is 0 or 1. Returns
 * whether the state changed or the backup is due. */
static __always_inline bool account(struct ct_entry *e, const struct packet *p, __u32 reply, __u32 now)
{
	__u32 old = e->flags, flags = old | reply * CT_SEEN_REPLY, until = e->expires, expires;

	e->packets += 1 - p->counted;
	e->bytes += (1 - p->counted) * p->length;
	if (p->protocol == IPPROTO_TCP) {
		const __u32 open = CT_SEEN_REPLY | CT_ESTABLISHED;

		if (likely(!((p->tcp_flags & (TCP_FIN | TCP_RST)) | ((old ^ open) & (open | CT_CLOSING))))) {
			e->expires = now + TIMEOUT_ESTABLISHED;
			return is_backup_due(until, now + TIMEOUT_ESTABLISHED);
		}
		flags |= opaque(~p->tcp_flags & TCP_SYN) * (CT_ESTABLISHED / TCP_SYN);
		expires = now + TIMEOUT_SYN + opaque(flags / CT_ESTABLISHED & 1) * (TIMEOUT_ESTABLISHED - TIMEOUT_SYN);
		if (unlikely(opaque((p->tcp_flags & (TCP_FIN | TCP_RST)) | (old & CT_CLOSING)))) {
			if (p->tcp_flags & (TCP_FIN | TCP_RST))
				flags |= CT_CLOSING_INIT << reply;
			if ((p->tcp_flags & TCP_RST) && !(old & CT_SEEN_REPLY))
				flags |= CT_CLOSING;
			/* A reset may be forged: the flow's time is back with the next packet
			 * of any other kind, unless both ends have closed. */
			if ((flags & CT_CLOSING) == CT_CLOSING || (p->tcp_flags & TCP_RST))
				expires = now + TIMEOUT_CLOSING;
			if ((old & CT_CLOSING) != CT_CLOSING)
				e->expires = expires;
			/* Only the new bits, because another CPU may be reopening the entry. */
			__sync_fetch_and_or(&e->flags, flags & ~old);
			return flags != old || is_backup_due(until, e->expires);
		}
	} else {
		expires = now + datagram_timeout(flags);
	}
	e->expires = expires;
	if (likely(flags == old))
		return is_backup_due(until, expires);
	e->flags = flags;
	return true;
}

/* CT_STACK and CT_SERVICE, as a packet of the initiator sets them. */
static __always_inline __u32 way_of(const struct packet *p)
{
	return p->stack | (p->lb & LB_REQUEST) * (CT_SERVICE / LB_REQUEST);
}

/* Marks a packet to the initiator of a flow with these flags for lb_turn_back. */
static __always_inline void note_reply(struct packet *p, __u32 flags)
{
	p->lb |= (flags & CT_SERVICE) / (CT_SERVICE / LB_REPLY);
}

/* Whether a segment of the initiator belongs to another connection than the entry: one of
 * the two goes through a Service, and the other one straight to its backend. */
static __always_inline bool collides(const struct ct_entry *e, const struct packet *p)
{
	return ((e->flags ^ way_of(p)) & CT_SERVICE) && p->protocol == IPPROTO_TCP && !p->quoted;
}

/* Notes whether a packet of the initiator passes the node's stack or a Service, and sends a
 * reply the same way. Returns whether the entry changed. */
static __always_inline bool note_way(struct ct_entry *e, struct packet *p, bool reply)
{
	__u32 flags = e->flags;

	if (unlikely(p->quoted)) /* check_error has chosen its way */
		return false;
	if (reply) {
		p->stack = flags & CT_STACK;
		note_reply(p, flags);
		return false;
	}
	if (likely(way_of(p) == (flags & (CT_STACK | CT_SERVICE))))
		return false;
	e->flags = (flags & ~(CT_STACK | CT_SERVICE)) | way_of(p);
	return true;
}

/* Ids of the flow's ends, as far as they are endpoints of this node. */
static __always_inline void note_ends(struct ct_entry *e, const struct judgement *j)
{
	e->endpoint[0] = j->initiator.endpoint;
	e->endpoint[1] = j->responder.endpoint;
}

/* 1 if an end with the former id was an endpoint of this node and is none now, else 0. */
static __always_inline __u32 has_left(__u32 former, const struct side *now)
{
	return (is_equal(former, 0) ^ 1) & is_equal(now->endpoint, 0);
}

/* The entry of a flow that j has just allowed, with its first packet counted. */
static __always_inline struct ct_entry new_entry(const struct packet *p, const struct judgement *j)
{
	struct ct_entry e = {};

	e.flags = j->side ? CT_INITIATOR_1 : 0;
	e.flags |= way_of(p) | client_flag(p);
#ifdef CHAINED
	e.flags |= (p->presumed & EVENT_PRESUMED) * (CT_PRESUMED / EVENT_PRESUMED) | p->exempt * CT_EXEMPT;
#endif
	if (is_outside(p))
		e.flags |= CT_OUTSIDE | forwarded_flag(p);
	e.egress_revision = current_revision(&j->initiator);
	e.ingress_revision = current_revision(&j->responder);
	e.egress_rule = j->egress_rule;
	e.ingress_rule = j->ingress_rule;
	e.opened = j->now;
	note_ends(&e, j);
	account(&e, p, false, j->now);
	return e;
}

/* Stores the entry of a new flow. ended is the entry of an earlier flow with the same key,
 * or NULL. If both have the same verdict, the earlier entry is reopened in place, which
 * saves the insertion. No revision or rule is written through a pointer: see judge_again. */
static __always_inline long record_flow(const union ct_key *key, const __u8 family, const struct ct_entry *e,
					struct ct_entry *ended)
{
	if (!ended || ended->egress_revision != e->egress_revision || ended->ingress_revision != e->ingress_revision ||
	    ended->egress_rule != e->egress_rule || ended->ingress_rule != e->ingress_rule ||
	    ended->endpoint[0] != e->endpoint[0] || ended->endpoint[1] != e->endpoint[1] ||
	    ((ended->flags ^ e->flags) & (CT_INITIATOR_1 | CT_OUTSIDE)))
		return store_flow(key, family, e);
#ifdef ENABLE_L7
	if (ended->named != e->named)
		return store_flow(key, family, e);
#endif
	ended->packets = e->packets;
	ended->bytes = e->bytes;
	ended->opened = e->opened;
	ended->service = e->service;
	ended->kinds = e->kinds;
	ended->flags = e->flags;
	ended->expires = e->expires;
	return 0;
}

/* Judges a new flow, and records it if it is allowed. Out of line, as is judge_again: the
 * stack of the programs has no room for an entry. */
OUT_OF_LINE int open_flow(struct __sk_buff *skb, struct packet *p, union ct_key *key, struct ct_entry *ended,
			  struct judgement *j)
{
	int err;

	if (!p || !key || !j)
		return -DROP_CT_CREATE;
#ifdef CHAINED
	if (!ended && awaits_import(p, j))
		return 0;
#endif
	j->egress_stale = j->ingress_stale = true;
	err = judge_real_ends(skb, p, key, NULL, j);
	if (err)
		return err;
	struct ct_entry e = new_entry(p, j);

#ifdef ENABLE_L7
	if (is_stray_answer(p, j))
		return -DROP_PROXY_LEG_LOST;
	err = place_flow(p, key, &e, j);
	if (err)
		return err;
	prolong_names(p, j->initiator.endpoint, j->now);
	if (ended) /* it may be of another leg */
		ended = find_flow(key, p->family);
#endif
	share_flow(key, p->family, &e);
	return record_flow(key, p->family, &e, ended) ? -DROP_CT_CREATE : 0;
}

/* Judges a known flow again. The result goes in by an update, not through the
 * pointer: the kernel may give an entry's memory to another flow at any time,
 * and that one must not get this one's stamp. Only a packet of the flow's own
 * keeps it alive. */
OUT_OF_LINE int judge_again(struct __sk_buff *skb, struct packet *p, union ct_key *key,
			    const struct ct_entry *known, struct judgement *j)
{
	__u32 egress, ingress, moved;
	struct ct_entry e;
	int err;

	if (!p || !key || !known || !j)
		return -DROP_CT_CREATE;
	e = *known;
	in_memory(&e); /* or clang keeps copies, for which the stack has no room */
	egress = current_revision(&j->initiator);
	ingress = current_revision(&j->responder);
	j->known = true;
	/* An end that has become a pod of this node, or is none any more, has another identity. */
	moved = (is_equal(e.egress_revision, 0) ^ is_equal(egress, 0)) | (is_equal(e.ingress_revision, 0) ^ is_equal(ingress, 0));
	moved |= forwarded_flag(p) & ~e.flags; /* so has a client whose node has begun to tell it apart */
	e.flags |= forwarded_flag(p);
	j->egress_stale = !is_equal((e.egress_revision ^ egress) | moved, 0);
	j->ingress_stale = !is_equal((e.ingress_revision ^ ingress) | moved, 0);
	j->egress_rule = e.egress_rule;
	j->ingress_rule = e.ingress_rule;
#ifdef ENABLE_L7
	p->named = e.named;
#endif
	p->lb |= (e.flags & CT_SERVICE) / (CT_SERVICE / LB_RECORDED);
	err = judge_real_ends(skb, p, key, &e, j);
	e.flags |= client_flag(p);
	if (err) {
		bool renew = !p->quoted && !p->reply && e.expires < j->now + TIMEOUT_OTHER / 2;

		if (renew || !is_denied(&e)) {
			if (renew)
				e.expires = j->now + TIMEOUT_OTHER;
			e.egress_revision = e.ingress_revision = 0;
			store_flow(key, p->family, &e); /* without room the old revisions stay, which are as stale */
#ifdef ENABLE_L7
			if (p->leg == LEG_CLIENT)
				write_row(p, &e, j);
#endif
		}
		return err;
	}
	e.egress_revision = egress;
	e.ingress_revision = ingress;
	e.egress_rule = j->initiator.endpoint ? j->egress_rule : 0;
	e.ingress_rule = j->responder.endpoint ? j->ingress_rule : 0;
	if (!p->quoted) {
		note_way(&e, p, p->reply);
		account(&e, p, p->reply, j->now);
	}
	/* Without CT_STACK, an end that has left this node would count as a neighbour's pod. */
	e.flags |= (has_left(e.endpoint[0], &j->initiator) | has_left(e.endpoint[1], &j->responder)) * CT_STACK;
	note_ends(&e, j);
#ifdef ENABLE_L7
	/* Answers to earlier datagrams stay direct; the client's next one moves the flow. */
	if (p->leg == LEG_DIRECT && has_sets(p) && (p->quoted || (p->reply && p->protocol != IPPROTO_TCP)))
		return 0;
	err = place_flow(p, key, &e, j);
	if (err)
		return err;
#endif
	return store_flow(key, p->family, &e) ? -DROP_CT_CREATE : 0;
}

static __always_inline void turn(struct judgement *j)
{
	struct side initiator = j->initiator;

	j->initiator = j->responder;
	j->responder = initiator;
}

/* The entry of the packet's flow, if there is one, which track takes on. */
static __always_inline struct ct_entry *find_packet(const struct packet *p, const __u8 family, union ct_key *key,
						    struct judgement *j)
{
	j->now = now_seconds();
	j->side = make_key(key, family, p->saddr, p->daddr, p->sport, p->dport, p->protocol);
	return find_live(key, family, j->now);
}

static __always_inline bool is_reply(const struct ct_entry *e, const struct judgement *j)
{
	return j->side != !!(e->flags & CT_INITIATOR_1);
}

/* The pod of this node that the packet goes to, if the flow's entry knows it. The entry
 * gives a hint only: its memory may belong to another flow by now, or the id to another
 * pod. */
static __always_inline struct endpoint_config *known_peer(const struct ct_entry *e, const struct packet *p,
							  const __u8 family, struct judgement *j)
{
	struct endpoint_config *config;
	__u32 id = e->endpoint[!is_reply(e, j)];

	if (!id)
		return NULL;
	config = read_side(&j->responder, id);
	if (likely(config && has_address(config, p->daddr, family)))
		return config;
	j->responder = (struct side){};
	return NULL;
}

/* Judges the packet by its flow's entry e, or opens the flow if that is NULL. j has the
 * packet's source as initiator and its destination as responder. Returns 0 if the packet
 * may pass, else a negative drop reason. */
static __always_inline int track(struct __sk_buff *skb, struct packet *p, const __u8 family, union ct_key *key,
				 struct ct_entry *e, struct judgement *j)
{
	__u32 src_revision = current_revision(&j->initiator), dst_revision = current_revision(&j->responder);
	bool reply;

#ifdef ENABLE_L7
	if (!e && !p->quoted) {
		int err = choose_leg(p, key, j->side);

		if (err)
			return err;
		if (p->leg != LEG_DIRECT)
			e = find_live(key, family, j->now);
		if (p->l7 & L7_STALE)
			src_revision = ~0u;
		if (e && (p->l7 & L7_FROM_PROXY) && (e->flags & CT_OUTSIDE))
			p->origin = origin_of(e);
	}
#endif
	if (likely(e)) {
		reply = is_reply(e, j);
		if (likely(rides(e, p, family, reply) && (reply || is_outside(p) == !!(e->flags & CT_OUTSIDE)))) {
			if (unlikely(!reply && collides(e, p)))
				return -DROP_SERVICE_COLLISION;
			if (likely(e->egress_revision == (reply ? dst_revision : src_revision) &&
				   e->ingress_revision == (reply ? src_revision : dst_revision) &&
				   (reply || !(forwarded_flag(p) & ~e->flags)))) {
				bool turned = note_way(e, p, reply);

				if (account(e, p, reply, j->now) || turned) {
					share_flow(key, family, e);
					back_up_flow(key, family, e);
				}
				return 0;
			}
			p->reply = reply;
			if (reply) {
				p->origin = origin_of(e);
				turn(j);
			} else {
				p->origin |= origin_of(e) & ORIGIN_FORWARDED;
			}
			return judge_again(skb, p, key, e, j) ?: back_up_flow(key, family, find_flow(key, family));
		}
	}
	if (unlikely(p->quoted)) /* its flow ended meanwhile */
		return -DROP_ICMP_UNRELATED;
	return open_flow(skb, p, key, e, j);
}
