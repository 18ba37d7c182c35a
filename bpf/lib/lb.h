/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Services: a pod's packet to a frontend goes to one of its backends.
 *
 * 1. lb_select puts the backend into struct packet, and another source port if tuples.h demands
 *    it. From there on policy, conntrack and events treat the packet as if the pod had sent it so.
 * 2. lb_commit runs if the packet may pass. It records the choice, and writes the judged
 *    destination into the frame. So denied flows cannot push others out of the table.
 * 3. lb_turn_back gives a reply the frontend as its source, after policy and only on the
 *    last hop. So no program ever judges a translated source.
 */
#pragma once
#include "backends.h"
#include "config.h"
#include "rewrite.h"
#ifdef CHAINED
#include "kubeproxy.h"
#endif

/* Whether a plain frame goes to a frontend. Exposed ones count only if the caller asks for them. */
static __always_inline bool is_for_service(const void *frame, const __u8 family, const __u8 protocol, bool exposed)
{
	if (likely(!lb_table()))
		return false;
	struct lb_addr key = { .port = ((const __be16 *)(frame + plain_l4(family)))[1], .protocol = protocol, .family = family };

	for (int i = 0; i < address_words(family); i++)
		key.addr[i] = plain_daddr(frame, family)[i];
	return bpf_map_lookup_elem(&weir_services, &key) || (exposed && find_exposed(&key, NULL));
}

/* The source that a pod sees when it is its own backend: 169.254.42.1 or fd57:6569:72::1.
 * It would not answer its own address through the link. */
static __always_inline void hairpin_address(__be32 *addr, __u8 family)
{
	addr[0] = family == FAMILY_V4 ? WIRE32(169, 254, 42, 1) : bpf_htonl(0xfd576569);
	addr[1] = family == FAMILY_V4 ? 0 : bpf_htonl(0x00720000);
	addr[2] = 0;
	addr[3] = family == FAMILY_V4 ? 0 : bpf_htonl(1);
}

/* Whether the packet cannot begin a flow. It then follows its flow even to a removed backend. */
static __always_inline bool continues_flow(const struct packet *p)
{
	return p->fragment == FRAGMENT_LATER || (p->protocol == IPPROTO_TCP && !is_syn(p->tcp_flags));
}

/* Makes a backend the destination in p. */
static __always_inline void aim_at(struct packet *p, const __be32 *backend)
{
	copy_address(p->daddr, backend);
	if (!addresses_differ(p->daddr, p->saddr))
		p->lb |= LB_HAIRPIN;
}

static __always_inline bool is_direct(int flags)
{
	return flags >= 0 && !is_translated(flags);
}

/* The translation of a flow whose destination is no frontend: a direct flow that has moved, or a
 * TCP connection that outlives its frontend. The record alone may be that of an earlier flow. */
static __always_inline const struct lb_flow *find_without_frontend(struct lb_flow_key *key)
{
	int direct = flow_flags(&key->client, &key->peer);
	const struct lb_flow *flow;

	if (is_direct(direct))
		return NULL;
	flow = lb_find(key, LB_FORWARD);
	if (!flow || (!same_end(&flow->to, &key->peer) && (direct >= 0 || key->client.protocol != IPPROTO_TCP)))
		return NULL;
	return tuple_state(key, &flow->to, flow->used) <= TUPLE_OWN ? flow : NULL;
}

/* Lets p follow the record of its flow. */
static __always_inline int follow_record(struct packet *p, const struct lb_addr *backend, __be16 moved)
{
	p->lb |= LB_REQUEST;
	if (moved)
		p->sport = moved;
	p->dport = backend->port;
	aim_at(p, backend->addr);
	return 0;
}

/* Whether a packet to an exposed frontend belongs to a direct flow with these flow_flags, which stays direct: it is
 * older than the frontend and kube-proxy translates it, or a node has opened it from the number of a node port. */
static __always_inline bool stays_direct(const struct packet *p, int flags)
{
	if (!is_direct(flags))
		return false;
	if (p->protocol == IPPROTO_TCP)
		return continues_flow(p);
	return (flags & (CT_SEEN_REPLY | FLOW_INBOUND)) && !(flags & CT_PRESUMED);
}

/* Ends the direct flow between two ends, or the packets of the translated flow that follows it would stay direct. */
OUT_OF_LINE int forget_direct(const struct lb_addr *a, const struct lb_addr *b)
{
	struct backup_key key __attribute__((aligned(8))) = {};

	if (!a || !b)
		return 0;
	if (a->family == FAMILY_V4)
		make_key((void *)&key, FAMILY_V4, a->addr, b->addr, a->port, b->port, a->protocol);
	else
		make_key((void *)&key, FAMILY_V6, a->addr, b->addr, a->port, b->port, a->protocol);
	key.kind = backup_kind_of(a->family);
	delete_flow(&key);
#ifdef ENABLE_L7
	set_key_leg((void *)&key, a->family, LEG_CLIENT);
	delete_flow(&key);
#endif
	return 0;
}

OUT_OF_LINE int select_for_packet(struct packet *p)
{
	const struct lb_flow *flow;
	struct lb_choice c = {};
	int err;

	if (!p)
		return -DROP_INVALID_PACKET;
	fill_end(&c.key.peer, p->daddr, p->dport, p->protocol, p->family);
	fill_end(&c.key.client, p->saddr, p->sport, p->protocol, p->family);
	if (find_exposed(&c.key.peer, &c.service)) {
		if (stays_direct(p, flow_flags(&c.key.client, &c.key.peer)))
			return 0;
	} else if (!find_listed(&c.key.peer, 0, &c.service)) {
		flow = is_syn(p->tcp_flags) ? NULL : find_without_frontend(&c.key);
		return flow ? follow_record(p, &flow->to, flow->used) : 0;
	}
	flow = lb_find(&c.key, LB_FORWARD);
	if (flow) {
		__be16 moved = flow->used;

		c.backend = flow->to;
		if (continues_flow(p) || (tuple_state(&c.key, &c.backend, moved) == TUPLE_OWN_OPEN && still_serves(&c)))
			return follow_record(p, &c.backend, moved);
	}
	if (p->protocol == IPPROTO_TCP && continues_flow(p) && flow_flags(&c.key.client, &c.key.peer) >= 0)
		return 0; /* the connection is older than the frontend; the node's stack may translate it */
	if (IS_CHAINED && continues_flow(p))
		return 0; /* kube-proxy has translated its beginning */
	if (p->fragment == FRAGMENT_LATER)
		return -DROP_FRAG_NOT_FOUND;
#ifdef CHAINED
	if (leave_to_kube_proxy(&c, p->owner))
		return 0;
#endif
	if ((c.service.affinity & LISTED_EXPOSED) && is_direct(flow_flags(&c.key.client, &c.key.peer)))
		forget_direct(&c.key.client, &c.key.peer);
	err = check_source_ranges(&c) ?: choose_backend(&c);
	p->lb = LB_REQUEST | LB_CHOSEN;
	return err ?: follow_record(p, &c.backend, 0);
}

/* Gives a new flow another source port if its tuple is in use. The frame still has the address that
 * the pod asked for. Returns 0 or a negative drop reason. */
OUT_OF_LINE int move_port(struct __sk_buff *skb, struct packet *p)
{
	struct lb_flow_key sent = {};
	struct lb_addr backend;
	int state;

	if (!p || (p->lb ? !(p->lb & LB_CHOSEN) : continues_flow(p)))
		return 0;
	if (p->protocol != IPPROTO_TCP && p->protocol != IPPROTO_UDP) /* the checksum of SCTP covers its ports */
		return 0;
	fill_end(&sent.client, p->saddr, p->sport, p->protocol, p->family);
	fill_end(&backend, p->daddr, p->dport, p->protocol, p->family);
	if (!p->lb && !is_translated(flow_flags(&sent.client, &backend)))
		return 0;
	sent.peer = backend;
	if (load_address(skb, ETH_HLEN, p->family, END_DESTINATION, sent.peer.addr) || bpf_skb_load_bytes(skb, p->l4 + 2, &sent.peer.port, 2))
		return -DROP_INVALID_PACKET;
	state = tuple_state(&sent, &backend, 0);
	if (state <= TUPLE_FREE)
		return 0;
#pragma nounroll
	for (__u32 try = 0; try < MOVE_TRIES; try++) {
		p->sport = port_to_try(&sent.client, &sent.peer, try);
		if (tuple_state(&sent, &backend, p->sport) <= accepted_at(try)) {
			p->lb |= LB_REQUEST | LB_CHOSEN;
			return 0;
		}
	}
	p->sport = sent.client.port;
	return state == TUPLE_RECENT ? 0 : -DROP_SERVICE_COLLISION;
}

/* Writes the peer of a key into the frame, and the client too if the flow has moved. The kind is
 * LB_FORWARD for a packet from the client, and else LB_REVERSE. */
OUT_OF_LINE int set_flow_ends(struct __sk_buff *skb, const struct packet *p, struct lb_flow_key *key, int quote, __u32 moved)
{
	if (!key)
		return -DROP_INVALID_PACKET;
	const enum end peer = key->kind == LB_FORWARD ? END_DESTINATION : END_SOURCE;

	return set_end(skb, p, peer, &key->peer, quote) ?: moved ? set_end(skb, p, !peer, &key->client, quote) : 0;
}

/* A client's ICMP error about a reply is rewritten at once, because its quote is judged. */
OUT_OF_LINE int select_for_error(struct __sk_buff *skb, struct packet *p)
{
	struct lb_flow_key key = {};
	const struct lb_flow *flow;
	int quote = read_error_ends(skb, p, &key.client, &key.peer);

	if (!p || quote < 0 || addresses_differ(key.client.addr, p->saddr) || addresses_differ(key.peer.addr, p->daddr))
		return 0;
	flow = find_listed(&key.peer, 0, NULL) || find_exposed(&key.peer, NULL) ? lb_find(&key, LB_FORWARD) : find_without_frontend(&key);
	if (!flow)
		return 0;
	key.peer = flow->to;
	key.client.port = flow->used;
	aim_at(p, key.peer.addr);
	return set_flow_ends(skb, p, &key, quote, key.client.port);
}

/* A packet to the hairpin address goes back to its sender, if its flow is known. */
OUT_OF_LINE int select_for_hairpin(struct __sk_buff *skb, struct packet *p)
{
	struct lb_flow_key key = {};
	int quote;

	if (!p)
		return -DROP_INVALID_PACKET;
	quote = read_ends(skb, p, &key.peer, &key.client);
	copy_address(key.client.addr, p->saddr);
	if (quote < 0 || !lb_find(&key, LB_REVERSE))
		return -DROP_SELF;
	p->lb = LB_REPLY;
	aim_at(p, p->saddr);
	return set_end(skb, p, END_DESTINATION, &key.client, quote);
}

/* Step 1, for a packet with the pod's own source. Sets p->lb, and the destination in p.
 * Returns 0 or a negative drop reason. */
static __always_inline int lb_select(struct __sk_buff *skb, struct packet *p, const __u8 family)
{
	__be32 hairpin[4];

	hairpin_address(hairpin, family);
	if (unlikely(same_address(p->daddr, hairpin, family)))
		return select_for_hairpin(skb, p);
	return unlikely(is_error(p, family)) ? select_for_error(skb, p) : select_for_packet(p) ?: move_port(skb, p);
}

static __always_inline bool same_record(const struct lb_flow *known, const struct lb_flow *flow)
{
	return known && known->used == flow->used && same_end(&known->to, &flow->to);
}

/* Records both directions of a flow. The frame is still as the pod sent it; p and key have the
 * translated ends. Afterwards key has the client's own port. */
static __always_inline int lb_record(struct __sk_buff *skb, const struct packet *p, struct lb_flow_key *key)
{
	struct lb_flow flow = { .to = key->peer };
	const struct lb_flow *known;

	if (load_address(skb, ETH_HLEN, p->family, END_DESTINATION, flow.to.addr) ||
	    bpf_skb_load_bytes(skb, p->l4 + 2, &flow.to.port, 2) || bpf_skb_load_bytes(skb, p->l4, &flow.used, 2))
		return -DROP_INVALID_PACKET;
	if (flow.used == p->sport)
		flow.used = 0;
	else if (!flow.used) /* the record could not name the port 0 */
		return -DROP_SERVICE_COLLISION;
	known = lb_find(key, LB_REVERSE);
	if (!same_record(known, &flow)) {
		if (known && !(p->lb & LB_CHOSEN)) /* a newer connection has the tuple */
			return -DROP_SERVICE_COLLISION;
		if (lb_store(key, LB_REVERSE, &flow))
			return -DROP_CT_CREATE;
	}
	if (flow.used) {
		key->client.port = flow.used;
		flow.used = p->sport;
	}
	if (!(p->lb & LB_CHOSEN))
		return 0;
	key->peer = flow.to;
	fill_end(&flow.to, p->daddr, p->dport, p->protocol, p->family);
	return same_record(lb_find(key, LB_FORWARD), &flow) ? 0 : lb_store(key, LB_FORWARD, &flow);
}

/* Step 2, for a packet with LB_REQUEST. Returns 0 or a negative drop reason. */
OUT_OF_LINE int lb_commit(struct __sk_buff *skb, const struct packet *p)
{
	struct lb_flow_key key;
	int err;

	if (!p)
		return -DROP_INVALID_PACKET;
	fill_end(&key.client, p->saddr, p->sport, p->protocol, p->family);
	fill_end(&key.peer, p->daddr, p->dport, p->protocol, p->family);
	err = p->fragment == FRAGMENT_LATER ? 0 : lb_record(skb, p, &key);
	fill_end(&key.peer, p->daddr, p->dport, p->protocol, p->family);
	if (!err && key.client.port != p->sport) {
		key.client.port = p->sport;
		err = set_end(skb, p, END_SOURCE, &key.client, 0);
	}
	return err ?: set_end(skb, p, END_DESTINATION, &key.peer, 0);
}

/* Step 3, for a packet with LB_REPLY. Only the flow's present backend may speak as the
 * frontend; a former one keeps its own address. Returns 0 or a negative drop reason. */
OUT_OF_LINE int lb_turn_back(struct __sk_buff *skb, const struct packet *p)
{
	struct lb_flow_key key = {};
	struct lb_flow forward;
	const struct lb_flow *flow;
	int quote;

	if (!p)
		return -DROP_INVALID_PACKET;
	quote = read_ends(skb, p, &key.peer, &key.client);
	if (quote < 0)
		return quote;
	forward.to = key.peer;
	forward.used = 0;
	in_memory(&forward);
	flow = lb_find(&key, LB_REVERSE);
	if (flow) {
		key.peer = flow->to;
		if (flow->used) {
			forward.used = key.client.port;
			key.client.port = flow->used;
		}
		flow = lb_find(&key, LB_FORWARD);
	}
	if (!same_record(flow, &forward))
		return p->lb & LB_HAIRPIN ? -DROP_SELF : 0;
	key.kind = LB_REVERSE;
	return set_flow_ends(skb, p, &key, quote, forward.used);
}

OUT_OF_LINE int set_hairpin_source(struct __sk_buff *skb, const struct packet *p)
{
	struct lb_addr src = {}, dst = {};
	int quote;

	if (!p)
		return -DROP_INVALID_PACKET;
	quote = read_ends(skb, p, &src, &dst);
	hairpin_address(src.addr, p->family);
	return quote < 0 ? quote : set_end(skb, p, END_SOURCE, &src, quote);
}

/* Steps 2 and 3 for a packet from a pod. last_hop: it goes straight into a pod. */
static __always_inline int lb_translate(struct __sk_buff *skb, const struct packet *p, bool last_hop)
{
	int err = p->lb & LB_REQUEST ? lb_commit(skb, p) : 0;

	if (err || !last_hop)
		return err;
	if (p->lb & LB_REPLY)
		return lb_turn_back(skb, p);
	return p->lb & LB_HAIRPIN ? set_hairpin_source(skb, p) : 0;
}
