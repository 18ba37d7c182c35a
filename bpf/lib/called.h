/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Egress policy for a call to an exposed frontend; see exposed.h.
 *
 * The backend is judged first, as for a cluster IP. If only the default denies it, a rule may still
 * allow the address and port that the pod has called.
 */
#pragma once
#include "exposed.h"
#include "flows.h"
#include "judgement.h"
#include "plain.h"

/* The client and the server of the packet's flow, as its key has them. ends must be zeroed. */
OUT_OF_LINE int read_key_ends(struct lb_flow_key *ends, const struct packet *p, const union ct_key *key, const struct judgement *j)
{
	if (!ends || !p || !key || !j)
		return 0;
	key_end(&ends->client, key, p->family, j->side ^ p->reply);
	key_end(&ends->peer, key, p->family, j->side ^ p->reply ^ 1);
	return 0;
}

/* The same for the server alone. */
OUT_OF_LINE int read_key_server(struct lb_addr *server, const struct packet *p, const union ct_key *key, const struct judgement *j)
{
	if (server && p && key && j)
		key_end(server, key, p->family, j->side ^ p->reply ^ 1);
	return 0;
}

/* Exchanges the responder in p with another end. */
OUT_OF_LINE int swap_responder(struct packet *p, struct lb_addr *other)
{
	if (!p || !other)
		return 0;
	__be32 *addr = p->reply ? p->saddr : p->daddr;
	__be16 *port = p->reply ? &p->sport : &p->dport, former = *port;

	for (int i = 0; i < 4; i++) {
		__be32 word = addr[i];

		addr[i] = other->addr[i];
		other->addr[i] = word;
	}
	*port = other->port;
	other->port = former;
	return 0;
}

/* The client and the backend in p. */
static __always_inline void fill_flow_key(struct lb_flow_key *key, const struct packet *p)
{
	fill_end(p->reply ? &key->peer : &key->client, p->saddr, p->sport, p->protocol, p->family);
	fill_end(p->reply ? &key->client : &key->peer, p->daddr, p->dport, p->protocol, p->family);
}

#ifdef ENABLE_L7
/* The proxy may connect to the backend from another port than the client's, which no translation has. So
 * the last address that has admitted a client to a backend is kept for it. */
OUT_OF_LINE int store_called(const struct packet *p, const struct lb_flow *called)
{
	struct lb_flow_key key = { .kind = LB_CALLED };
	void *table;

	if (!p || !called)
		return 0;
	fill_flow_key(&key, p);
	key.client.port = 0;
	table = lb_table();
	return table && lru_update(table, &key, called);
}

OUT_OF_LINE int load_called(const struct packet *p, struct lb_addr *called)
{
	struct lb_flow_key key = { .kind = LB_CALLED };
	const struct lb_flow *known;

	if (!p || !called)
		return false;
	fill_flow_key(&key, p);
	key.client.port = 0;
	known = find_translation(&key, LB_CALLED);
	if (known)
		*called = known->to;
	return !!known;
}
#endif

/* Reads the frontend of a translated flow from its record. Returns false if there is none. */
OUT_OF_LINE int load_frontend(const struct packet *p, struct lb_addr *frontend)
{
	const struct lb_flow *flow;
	struct lb_flow_key key = {};

	if (!p || !frontend)
		return false;
	fill_flow_key(&key, p);
	flow = lb_find(&key, LB_REVERSE);
	if (flow)
		*frontend = flow->to;
	return !!flow;
}

/* Finds the destination that the client has sent its packets to. Returns false if it has called the
 * responder itself. called must be zeroed. */
static __always_inline bool find_called(struct __sk_buff *skb, const struct packet *p, const union ct_key *key,
					const struct judgement *j, struct lb_flow *called)
{
	if (p->lb & LB_REPLACED)
		return !read_key_server(&called->to, p, key, j);
#ifdef ENABLE_L7
	if (p->leg == LEG_SERVER)
		return load_called(p, &called->to) || load_frontend(p, &called->to);
#endif
	if (!(p->lb & LB_REQUEST) || p->hook != DIR_EGRESS || p->fragment == FRAGMENT_LATER)
		return (p->lb & (LB_REQUEST | LB_RECORDED)) && load_frontend(p, &called->to);
	called->to.protocol = p->protocol; /* the frame is rewritten only after the verdict */
	called->to.family = p->family;
	return !load_address(skb, ETH_HLEN, p->family, END_DESTINATION, called->to.addr) &&
	       !bpf_skb_load_bytes(skb, p->l4 + 2, &called->to.port, 2);
}

/* The responder's identities by its address alone, which is no local pod's. */
OUT_OF_LINE int identify_responder(struct packet *p)
{
	if (p && p->reply)
		identify_remote(p->saddr, p->family, ORIGIN_HERE, &p->src_identity, &p->src_prefix_identity);
	else if (p)
		identify_remote(p->daddr, p->family, ORIGIN_HERE, &p->dst_identity, &p->dst_prefix_identity);
	return 0;
}

/* Judges the called address of a flow whose backend the default has denied. If that is allowed, it tells
 * of the verdict, and returns true; p then keeps the identities of that address, against which the proxy
 * checks server names. named is as in the flow's entry. */
OUT_OF_LINE int allows_called(struct __sk_buff *skb, struct packet *p, const union ct_key *key, struct judgement *j, __u32 named)
{
	struct lb_flow called = {};
	__u32 rule;

	if (!p || !key || !j || !find_called(skb, p, key, j, &called) || !find_exposed(&called.to, NULL))
		return false;
	rule = p->rule;
	swap_responder(p, &called.to);
	identify_responder(p);
#ifdef ENABLE_L7
	p->named = named;
	name_responder(p, &j->initiator);
#else
	(void)opaque(named); /* clang would pass no unused argument, and the verifier demands it */
#endif
	if (judge_direction(p, j->initiator.word, j->initiator.endpoint, DIR_EGRESS)) {
		swap_responder(p, &called.to);
		identify(p);
		p->rule = rule;
		return false;
	}
	p->lb |= LB_AS_CALLED;
	conclude(skb, p, &j->initiator, 0, j->known, j->egress_rule);
	p->lb &= ~LB_AS_CALLED;
#ifdef ENABLE_L7
	if (!j->known)
		prolong_names(p, j->initiator.endpoint, j->now);
#endif
	swap_responder(p, &called.to);
#ifdef ENABLE_L7
	store_called(p, &called);
#endif
	j->egress_rule = p->rule;
	j->egress_stale = false;
	return true;
}

/* Judges the flow of p by both policies; see judgement.h. e is NULL for a new flow. The steps are
 * functions of their own, so that their stacks do not add up. Returns 0 or a negative drop reason. */
static __always_inline int judge(struct __sk_buff *skb, struct packet *p, const union ct_key *key, const struct ct_entry *e,
				 struct judgement *j)
{
	int reason = ask_egress(p, j);

	if (unlikely(reason) && (p->lb & LB_NO_RULE) && allows_called(skb, p, key, j, e ? e->named : 0))
		reason = 0;
	return judge_rest(skb, p, j, reason);
}
