/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The rules of tuples.h for the flows of outside clients. */
#pragma once
#include "nat.h"

/* The flow whose backend answers with this egress key; NULL: there is none. */
static __always_inline struct nat_flow *flow_of_reply(struct nat_key *key)
{
	const struct nat_flow *e = nat_find(key);
	struct nat_flow *m = e && same_end(&e->backend, &key->src) ? main_entry(e) : NULL;

	return m && inner_port(m) == key->dst.port ? m : NULL;
}

static __always_inline enum tuple_state state_of_translated(const struct nat_flow *m)
{
	return is_over(m->flags) ? state_of_rival(closed_flags(m->expires)) : TUPLE_BUSY;
}

/* Whether a new direct flow finds its tuple in use by a translated one. An ended one is forgotten,
 * or the replies would get the address of its frontend. */
OUT_OF_LINE int direct_must_move(const struct nat_key *direct)
{
	struct nat_key key;
	struct nat_flow *m = direct ? flow_of_reply(aim_key(&key, &direct->dst, &direct->src, DIR_EGRESS)) : NULL;

	if (!m || (m->flags & NAT_OF_NODE))
		return false;
	if (state_of_translated(m) != TUPLE_FREE)
		return true;
	m->expires = 0;
	return false;
}

enum { NOT_TRANSLATED = -1 };

/* The state of the tuple that f would have, or NOT_TRANSLATED if no translated flow has it. */
OUT_OF_LINE int translated_state(const struct nat_flow *f)
{
	struct nat_key key;
	const struct nat_flow *m = f ? flow_of_reply(egress_key(&key, f, END_DESTINATION)) : NULL;

	if (!m)
		return NOT_TRANSLATED;
	return m->client.port == f->client.port && same_end(&m->frontend, &f->frontend) ? TUPLE_OWN : state_of_translated(m);
}

/* Whether the node has a TCP socket with that tuple. No table of ours has its direct connections. */
OUT_OF_LINE int has_socket(struct __sk_buff *skb, const struct nat_flow *f)
{
	struct bpf_sock_tuple t = {};
	struct bpf_sock *socket;
	__u32 state;

	if (!f || f->client.protocol != IPPROTO_TCP)
		return false;
	if (f->client.family == FAMILY_V4) {
		t.ipv4 = (typeof(t.ipv4)){ f->client.addr[0], f->backend.addr[0], inner_port(f), f->backend.port };
		socket = bpf_skc_lookup_tcp(skb, &t, sizeof(t.ipv4), BPF_F_CURRENT_NETNS, 0);
	} else {
		copy_address(t.ipv6.saddr, f->client.addr);
		copy_address(t.ipv6.daddr, f->backend.addr);
		t.ipv6.sport = inner_port(f);
		t.ipv6.dport = f->backend.port;
		socket = bpf_skc_lookup_tcp(skb, &t, sizeof(t.ipv6), BPF_F_CURRENT_NETNS, 0);
	}
	if (!socket)
		return false;
	state = socket->state;
	bpf_sk_release(socket);
	return state != BPF_TCP_LISTEN && state != BPF_TCP_TIME_WAIT;
}

/* The state of the tuple that f would have, as the direct flows of a local backend leave it. */
OUT_OF_LINE int direct_state(struct __sk_buff *skb, const struct nat_flow *f)
{
	if (!f)
		return TUPLE_BUSY;
	struct lb_addr client = f->client;
	int flags;

	client.port = inner_port(f);
	flags = flow_flags(&client, &f->backend);
	return flags < 0 && has_socket(skb, f) ? TUPLE_BUSY : state_of_rival(flags);
}

/* Whether a UDP flow has had that tuple before it left for another backend. Conntrack still has its
 * entry then, so a flow that returns often would use up all its tries. */
OUT_OF_LINE int had_tuple(const struct nat_flow *f)
{
	const struct nat_flow *e;
	struct nat_key key;

	if (!f || f->client.protocol != IPPROTO_UDP)
		return false;
	e = nat_find(egress_key(&key, f, END_DESTINATION));
	return e && e->client.port == f->client.port && same_end(&e->frontend, &f->frontend);
}

/* Moves the client's port of a flow with a new backend, if its tuple is in use. A flow that begins
 * midstream was evicted, so the backend's connection is its own. Returns 0 or a negative drop reason. */
OUT_OF_LINE int choose_inner_port(struct __sk_buff *skb, struct nat_flow *f, __u32 midstream)
{
	if (!f)
		return -DROP_SERVICE_COLLISION;
#pragma nounroll
	for (__u32 try = 0; try < MOVE_TRIES; try++) {
		int state = translated_state(f);

		if (state == NOT_TRANSLATED)
			state = midstream ? TUPLE_FREE : direct_state(skb, f);
		if (state == TUPLE_BUSY && had_tuple(f))
			state = TUPLE_RECENT;
		if (state <= accepted_at(try))
			return 0;
		f->flags = bpf_ntohs(port_to_try(&f->client, &f->frontend, try)) << NAT_MOVED_SHIFT;
	}
	return -DROP_SERVICE_COLLISION;
}
