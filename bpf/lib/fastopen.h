/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The fast path for a SYN that policy allows at the first stage. See fastpath.h. */
#pragma once
#include "fastflow.h"
#include "filtered.h"

/* By family and last byte of an address: the id of the local pod that a SYN last went to. */
HINT __u16 recent_pods[2][256];

/* The agent takes an address from a configuration by writing zeros, for IPv6 in two halves. So a
 * half that is zero could match a pod which has no such address. */
static __always_inline bool may_guess(const __be32 *addr, const __u8 family)
{
	return addr[0] && (family == FAMILY_V4 || addr[3]);
}

/* The configuration of the local pod that has the address; NULL: none has it. Sets the pod's id.
 * A right guess saves the lookup. */
static __always_inline const struct endpoint_config *find_pod(const __be32 *addr, const __u8 family, __u32 *id)
{
	volatile __u16 *recent = &recent_pods[family == FAMILY_V6][addr[address_words(family) - 1] >> 24];
	const struct endpoint_config *config = lookup_config(*id = *recent);
	const struct endpoint_info *info;

	if (likely(config && may_guess(addr, family) && has_address(config, addr, family)))
		return config;
	info = lookup_endpoint(addr, family);
	*id = info ? info->id : 0;
	if (!info)
		return NULL;
	*recent = *id;
	return lookup_config(*id);
}

/* Sends the event of one direction, if its endpoint wants it and the sender's share has room. */
static __always_inline void tell_allowed(struct event *told, struct event_share *share, const struct side *s, const __u8 direction,
					 __u32 rule, __u32 now)
{
	if ((s->settings & CONFIG_QUIET) || !take_share(share, false, direction, now))
		return;
	/* The times differ, because a reader resumes behind the time of its last event. */
	told->timestamp = told->timestamp ? told->timestamp + 1 : bpf_ktime_get_boot_ns();
	told->direction = direction;
	told->endpoint = s->endpoint;
	told->revision = s->word >> 32;
	told->rule = rule;
	if (bpf_ringbuf_output(&weir_events, told, sizeof(*told), BPF_RB_NO_WAKEUP))
		count(DROP_EVENT_LOST, direction, 0);
}

/* Fills in the fields of a zeroed event that the SYN and its backend give. */
static __always_inline void describe_syn(struct event *told, struct __sk_buff *skb, const void *frame, const __u8 family,
					 const struct lb_addr *backend)
{
	const __be16 *port = frame + plain_l4(family);

	told->type = EVENT_VERDICT;
	told->family = family;
	told->protocol = IPPROTO_TCP;
	told->tcp_flags = plain_tcp_flags(frame, family);
	told->sport = port[0];
	told->dport = backend ? backend->port : port[1];
	told->length = plain_length(frame, family);
	told->ifindex = skb->ifindex;
	told->version = EVENT_VERSION;
	told->flags = backend ? EVENT_SERVICE : 0;
	for (int i = 0; i < address_words(family); i++) {
		told->saddr[i] = plain_saddr(frame, family)[i];
		told->daddr[i] = backend ? backend->addr[i] : plain_daddr(frame, family)[i];
	}
}

/* Opens the connection of a SYN, and sets f->to or f->stack. backend is NULL unless the SYN goes
 * to a frontend. Returns false if the full path must do it. */
static __always_inline bool fast_open(struct __sk_buff *skb, const void *frame, const __u8 family, const union ct_key *key,
				      struct found *f, const struct lb_addr *backend)
{
	struct packet syn = { .protocol = IPPROTO_TCP, .tcp_flags = TCP_SYN, .lb = backend ? LB_REQUEST : 0 };
	struct policy_entry *egress, *ingress = NULL;
	struct event_share *share = find_share(handed_endpoint(skb), false);
	struct judgement j = {};
	struct event t = {};
	__u32 peer;

	if (!share)
		return false;
	prefetch(share);
	in_memory(&t);
	describe_syn(&t, skb, frame, family, backend);
	if (is_multicast(t.daddr, family) || same_address(t.saddr, t.daddr, family) || (t.tcp_flags & (TCP_FIN | TCP_RST)) ||
	    (f->entry && (!(f->entry->flags & CT_CLOSING) || !(f->entry->flags & CT_SERVICE) != !backend)))
		return false;

	/* Policy words are read before identities: see read_side. */
	j.initiator = side_of(f->own, handed_endpoint(skb));
	f->to = find_pod(t.daddr, family, &peer);
	if (f->to) {
		j.responder = side_of(f->to, peer);
		if (is_filtered() || !is_fast_peer(f->to, t.daddr, family) || !identify_local(f->to, &t.dst_identity, &t.dst_prefix_identity))
			return false;
	} else {
		if (peer || (!backend && is_for_service(frame, family, IPPROTO_TCP, true)))
			return false;
#ifdef ENABLE_L7
		if (names_of(t.daddr, family, f->own, handed_endpoint(skb), f->now))
			return false;
#endif
		identify_remote(t.daddr, family, ORIGIN_HERE, &t.dst_identity, &t.dst_prefix_identity);
		f->stack = find_hop(t.daddr, family) ? 0 : CT_STACK;
	}
	if (!f->entry && find_flow_backup(key, family, f->now))
		return false;
	if (!has_address(f->own, t.saddr, family) || !identify_local(f->own, &t.src_identity, &t.src_prefix_identity))
		return false;

	egress = allowing_entry(j.initiator.word, DIR_EGRESS, t.dport, t.dst_identity, t.dst_prefix_identity);
	if (!egress)
		return false;
	j.egress_rule = egress->rule;
	if (f->to) {
		ingress = allowing_entry(j.responder.word, DIR_INGRESS, t.dport, t.src_identity, t.src_prefix_identity);
		if (!ingress)
			return false;
		j.ingress_rule = ingress->rule;
	}
	j.now = f->now;
	j.side = f->side;
	syn.length = t.length;
	syn.stack = f->stack & CT_STACK;
	struct ct_entry e = new_entry(&syn, &j);

	if (record_flow(key, family, &e, f->entry))
		return false;
	count_judged(egress);
	if (ingress)
		count_judged(ingress);
	tell_allowed(&t, share, &j.initiator, DIR_EGRESS, j.egress_rule, f->now);
	if (ingress)
		tell_allowed(&t, share, &j.responder, DIR_INGRESS, j.ingress_rule, f->now);
	return true;
}
