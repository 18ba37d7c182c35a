/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The steps of the fast path: find a flow, open it, count a packet in it. See fastpath.h. */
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
 * nothing of. It looks for that table once in a tick; ctmap.ToLayout1 waits that long. */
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

/* Counts and reports the entry that allowed one direction of a new flow. */
static __always_inline void note_allowed(struct __sk_buff *skb, struct packet *p, const struct side *s, const __u8 direction,
					 struct policy_entry *entry, __u32 now)
{
	count_judged(entry);
	p->direction = direction;
	p->endpoint = s->endpoint;
	p->revision = s->word >> 32;
	p->rule = entry->rule;
	if (!(s->settings & CONFIG_QUIET) && has_share(skb->cb[CB_ENDPOINT], false, direction, now))
		tell(skb, p, EVENT_VERDICT, 0);
}

/* Whether the fast path may deliver to the endpoint with that configuration. An id from an
 * entry is a hint only: see known_peer. */
static __always_inline bool is_fast_peer(const struct endpoint_config *to, const __be32 *daddr, const __u8 family)
{
	return to && has_address(to, daddr, family) && !(to->flags & CONFIG_LIMITED);
}

/* What fast_flow has found out about a packet. */
struct found {
	const struct endpoint_config *own;
	const struct endpoint_config *to; /* the local pod that it goes to; NULL: none */
	struct ct_entry *entry;           /* NULL: the key has none */
	__u64 side;                       /* of the source in the key */
	__u32 now;
	__u32 stack; /* without to: CT_STACK if it goes to the node, 0 if straight to a neighbour */
};

/* Opens the connection of a SYN, and sets f->to. backend is NULL unless the SYN goes to a
 * frontend. Returns false if the full path must do it. */
static __always_inline bool fast_open(struct __sk_buff *skb, const void *frame, const __u8 family, const union ct_key *key,
				      struct found *f, const struct lb_addr *backend)
{
	struct packet syn = { .protocol = IPPROTO_TCP, .tcp_flags = TCP_SYN, .length = plain_length(frame, family) };
	struct judgement j = { .now = f->now, .side = f->side };
	struct policy_entry *egress, *ingress = NULL;
	struct packet p = {}; /* for events. syn stays apart, so that clang can fold its constants. */
	__u32 peer = 0;

	parse_plain_tcp(&p, frame, family);
	if (backend) {
		copy_address(p.daddr, backend->addr);
		p.dport = backend->port;
		p.lb = syn.lb = LB_REQUEST;
	}
	if (is_multicast(p.daddr, family) || same_address(p.saddr, p.daddr, family) || (p.tcp_flags & (TCP_FIN | TCP_RST)))
		return false;
	if (f->entry) {
		if (!(f->entry->flags & CT_CLOSING))
			return false;
		peer = f->entry->endpoint[1];
	}
	if (!peer) {
		const struct endpoint_info *info = lookup_endpoint(p.daddr, family);

		peer = info ? info->id : 0;
	}

	/* Policy words are read before identities: see read_side. */
	j.initiator = side_of(f->own, skb->cb[CB_ENDPOINT]);
	if (!peer) {
		if (!backend && is_for_service(frame, family, IPPROTO_TCP))
			return false;
#ifdef ENABLE_L7
		if (find_names(&p))
			return false;
#endif
		identify_remote(p.daddr, family, ORIGIN_HERE, &p.dst_identity, &p.dst_prefix_identity);
		syn.stack = f->stack = way_out(&p, NULL);
	} else {
		f->to = read_side(&j.responder, peer);
		if (!is_fast_peer(f->to, p.daddr, family) || !identify_local(f->to, &p.dst_identity, &p.dst_prefix_identity))
			return false;
	}
	if (!has_address(f->own, p.saddr, family) || !identify_local(f->own, &p.src_identity, &p.src_prefix_identity))
		return false;

	egress = allowing_entry(j.initiator.word, DIR_EGRESS, p.dport, p.dst_identity, p.dst_prefix_identity);
	if (!egress)
		return false;
	j.egress_rule = egress->rule;
	if (f->to) {
		ingress = allowing_entry(j.responder.word, DIR_INGRESS, p.dport, p.src_identity, p.src_prefix_identity);
		if (!ingress)
			return false;
		j.ingress_rule = ingress->rule;
	}
	struct ct_entry e = new_entry(&syn, &j);

	if (record_flow(key, family, &e, f->entry))
		return false;
	note_allowed(skb, &p, &j.initiator, DIR_EGRESS, egress, f->now);
	if (ingress)
		note_allowed(skb, &p, &j.responder, DIR_INGRESS, ingress, f->now);
	return true;
}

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
	return opaque((f->side ^ f->entry->flags) & CT_INITIATOR_1);
}

/* Counts a packet to daddr in its flow's entry, and sets f->to. service is CT_SERVICE if the
 * caller translates the packet, else 0. Returns false if the full path must do it. */
static __always_inline bool fast_ride(const void *frame, const __u8 family, const __u8 protocol, struct found *f,
				      const __be32 *daddr, const __u32 service)
{
	struct packet p = { .protocol = protocol };
	struct ct_entry *e = f->entry;
	__u64 reply;
	__u32 peer;

	if (!e || f->now >= e->expires)
		return false;
	reply = is_fast_reply(f);
	if (!is_current(revision_of(e, reply), f->own))
		return false;
	peer = e->endpoint[reply ^ 1];
	if (!peer) {
		f->stack = e->flags & CT_STACK;
		if (revision_of(e, reply ^ 1) || (e->flags & CT_SERVICE) != service || (protocol != IPPROTO_TCP && !f->stack) ||
		    (!reply && (e->flags & CT_OUTSIDE)) || is_multicast(daddr, family) ||
		    (f->stack && lookup_endpoint(daddr, family)) || /* no local pod has a neighbour's address */
		    (service ? reply : is_for_service(frame, family, protocol)))
			return false;
	} else {
		f->to = lookup_config(peer);
		if (!is_fast_peer(f->to, daddr, family) || !is_current(revision_of(e, reply ^ 1), f->to) ||
		    (e->flags & (CT_STACK | CT_OUTSIDE | CT_SERVICE)) != service)
			return false;
	}
	p.length = plain_length(frame, family);
	if (protocol == IPPROTO_TCP)
		p.tcp_flags = plain_tcp_flags(frame, family);
	account(e, &p, reply, f->now);
	return true;
}

/* Looks up the flow of a frame, and fills in key and f. Returns false unless frame and pod are ordinary. */
static __always_inline bool fast_lookup(struct __sk_buff *skb, void *frame, const __u8 family, const __u8 protocol, union ct_key *key,
					struct found *f)
{
	const __u32 l4 = plain_l4(family), headers = l4 + (protocol == IPPROTO_TCP ? TCP_HEADER : OTHER_HEADER);
	__u32 length = ETH_HLEN + plain_length(frame, family);
	const __be16 *port = frame + l4;

	if (frame + headers > frame_end(skb) || !is_plain(frame, family) || length < headers || length > skb->len ||
	    !leaves_checksum_at(skb, l4 + checksum_field(family, protocol)))
		return false;
	f->own = lookup_config(skb->cb[CB_ENDPOINT]);
	if (!f->own || !f->own->first_packet || (f->own->flags & CONFIG_LIMITED) || !same_mac(frame + ETH_ALEN, f->own->mac))
		return false;
	f->now = fast_seconds(family);
	if (!f->now)
		return false;
	f->side = make_key(key, family, plain_saddr(frame, family), plain_daddr(frame, family), port[0], port[1], protocol);
	f->entry = find_flow(key, family);
	return true;
}
