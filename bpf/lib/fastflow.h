/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The steps of the fast path: check a pod, and count a packet in its flow. See fastpath.h. */
#pragma once
#include "bypass.h"
#include "checksum.h"
#include "config.h"
#include "conntrack.h"
#include "lb.h"
#include "plain.h"

/* By family: the last reading of the clock at which there was no former table of flows. */
READING without_former[2];

/* Returns the time, or 0 while there is a former table of flows, which the fast path knows
 * nothing of. It looks for that table once in a tick. */
static __always_inline __u32 fast_seconds(const __u8 family)
{
	__u64 reading = without_former[family == FAMILY_V6];

	if (unlikely(!of_this_tick(reading))) {
		reading = new_reading();
		if (has_former(family))
			return 0;
		without_former[family == FAMILY_V6] = reading;
	}
	return reading >> 32;
}

/* Whether the fast path may take a frame from the endpoint with that configuration. */
static __always_inline bool is_fast_sender(const struct endpoint_config *own, const void *frame)
{
	__u64 source = *(const word64 *)(frame + ETH_ALEN - 2) >> 16;

	/* One comparison finds both another MAC and a limit. */
	_Static_assert(CONFIG_LIMITED == 1 << 15, "");
	return own && own->first_packet && link_word(own) >> 15 == source << 1;
}

/* Whether the fast path may deliver to the endpoint with that configuration. An id from an
 * entry is a hint only: see known_peer. */
static __always_inline bool is_fast_peer(const struct endpoint_config *to, const __be32 *daddr, const __u8 family)
{
	return to && has_address(to, daddr, family) && !(to->flags & CONFIG_LIMITED);
}

/* What the fast path has found out about a packet. */
struct found {
	const struct endpoint_config *own;
	const struct endpoint_config *to; /* the local pod that it goes to; NULL: none */
	struct ct_entry *entry;           /* NULL: the key has none */
	__u64 side;                       /* of the source in the key */
	__u32 now;
	__u16 stack; /* without to: CT_STACK if it goes to the node, 0 if straight to a neighbour */
	bool due;    /* the flow's backup must be written */
};

/* The revision that the flow has for one end: 0 is the initiator, 1 the responder. */
static __always_inline __u32 revision_of(const struct ct_entry *e, __u64 end)
{
	_Static_assert(offsetof(struct ct_entry, ingress_revision) == offsetof(struct ct_entry, egress_revision) + 4, "");
	return *(const __u32 *)((const void *)e + offsetof(struct ct_entry, egress_revision) + end * sizeof(__u32));
}

/* Whether a verdict of that revision is current for the endpoint. */
static __always_inline bool is_current(__u32 revision, const struct endpoint_config *config)
{
	return revision && revision == (__u32)(*(const volatile __u64 *)&config->policy >> 32);
}

/* 1 if the packet goes to the initiator of f->entry, else 0. */
static __always_inline __u64 is_fast_reply(const struct found *f)
{
	__u64 reply = f->side ^ f->entry->flags;

	/* Like opaque, but clang may compute it once. The mask must come last: older verifiers
	 * forget the range of a value in an XOR of two registers. The first asm keeps clang from
	 * masking before the XOR; the second keeps it from deriving the result again. */
	asm("" : "+r"(reply));
	reply &= CT_INITIATOR_1;
	asm("" : "+r"(reply));
	return reply;
}

static __always_inline void fast_account(const void *frame, const __u8 family, const __u8 protocol, struct found *f, __u64 reply)
{
	struct packet p = { .protocol = protocol, .length = plain_length(frame, family) };

	if (protocol == IPPROTO_TCP)
		p.tcp_flags = plain_tcp_flags(frame, family);
	f->due = account(f->entry, &p, reply, f->now);
}

/* Whether the packet neither changes the state of f->entry nor makes its backup due. */
static __always_inline bool is_steady(const void *frame, const __u8 family, const __u8 protocol, const struct found *f)
{
	const __u32 open = CT_SEEN_REPLY | CT_ESTABLISHED;
	const struct ct_entry *e = f->entry;

	if (protocol != IPPROTO_TCP)
		return !(is_fast_reply(f) * CT_SEEN_REPLY & ~e->flags) && !is_backup_due(e->expires, f->now + datagram_timeout(e->flags));
	return !(plain_tcp_flags(frame, family) & (TCP_SYN | TCP_FIN | TCP_RST)) && (e->flags & (open | CT_CLOSING)) == open &&
	       !is_backup_due(e->expires, f->now + TIMEOUT_ESTABLISHED);
}

/* Whether the flow is alive, and its verdict current for the sender. */
static __always_inline bool holds_for_sender(const struct found *f, __u64 reply)
{
	return f->now < f->entry->expires && is_current(revision_of(f->entry, reply), f->own);
}

/* Whether the flow's entry leads the packet to a pod of this node. service is CT_SERVICE if the
 * caller translates the packet, else 0. */
static __always_inline bool leads_to_pod(const struct found *f, const __u32 service)
{
	return f->entry && f->entry->endpoint[is_fast_reply(f) ^ 1] && (f->entry->flags & (CT_STACK | CT_OUTSIDE | CT_SERVICE)) == service;
}

/* Counts such a packet to daddr in the entry, and sets f->to. Returns false if the full path must do it. */
static __always_inline bool ride_to_pod(const void *frame, const __u8 family, const __u8 protocol, struct found *f,
					const __be32 *daddr)
{
	__u64 reply = is_fast_reply(f);
	__u32 revision = revision_of(f->entry, reply ^ 1);

	if (!holds_for_sender(f, reply))
		return false;
	f->to = lookup_config(f->entry->endpoint[reply ^ 1]);
	if (!is_fast_peer(f->to, daddr, family) || !is_current(revision, f->to))
		return false;
	fast_account(frame, family, protocol, f, reply);
	return true;
}

/* Whether the entry is of an open connection or an answered flow that kube-proxy translates. In any other
 * state, the client's port may have a newer one that Weir translates. */
static __always_inline bool is_left_to_kube_proxy(const struct ct_entry *e, const __u8 protocol)
{
#ifdef CHAINED
	const __u32 answered = CT_PRESUMED | CT_SEEN_REPLY, open = answered | CT_ESTABLISHED;

	if (protocol != IPPROTO_TCP)
		return (e->flags & answered) == answered && is_passive(e->endpoint[0]);
	return (e->flags & (open | CT_CLOSING)) == open && !has_flag(NODE_CONFIG, CONFIG_BALANCED | CONFIG_AUDIT_PROXY);
#else
	(void)e, (void)protocol;
	return false;
#endif
}

/* ride_to_pod for a packet to no local pod. It sets f->stack. */
static __always_inline bool ride_out(const void *frame, const __u8 family, const __u8 protocol, struct found *f, const __be32 *daddr,
				     const __u32 service)
{
	const struct ct_entry *e = f->entry;
	__u64 reply = is_fast_reply(f);
	bool settled = protocol == IPPROTO_TCP || reply || (e->flags & (CT_SEEN_REPLY | CT_PRESUMED)) == CT_SEEN_REPLY; /* see stays_direct */

	f->stack = e->flags & CT_STACK;
	if (e->endpoint[reply ^ 1] || revision_of(e, reply ^ 1) || !holds_for_sender(f, reply) || (e->flags & CT_SERVICE) != service ||
	    (protocol != IPPROTO_TCP && !f->stack) || (!reply && (e->flags & CT_OUTSIDE)) || is_multicast(daddr, family) ||
	    (f->stack && lookup_endpoint(daddr, family)) || /* no local pod has a neighbour's address */
	    (service ? reply : !is_left_to_kube_proxy(e, protocol) && is_for_service(frame, family, protocol, !settled)))
		return false;
	fast_account(frame, family, protocol, f, reply);
	return true;
}
