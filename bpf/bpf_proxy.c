// SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause)
//go:build ignore

/* The programs of a node with L7 rules: those of the pods, compiled with redirects and DNS
 * names, and two for the proxy. Other nodes never load them.
 */
#define ENABLE_L7 1
#include "bpf_lxc.c"

/* Reads one end of a packet from the proxy. A local pod becomes the packet's owner. */
static __always_inline void read_proxied_end(struct packet *p, struct side *s, const __be32 *addr, const __u8 family, __u8 hook)
{
	const struct endpoint_info *info = lookup_endpoint(addr, family);

	if (!info || !read_side(s, info->id))
		return;
	p->owner = p->endpoint = info->id;
	p->owner_identity = info->identity;
	p->hook = p->direction = hook;
}

static __always_inline int from_proxy(struct __sk_buff *skb, struct packet *p, const __u8 family)
{
	const struct endpoint_config *to;
	struct judgement j = {};
	union ct_key key = {};
	__u32 source, peer;
	int err;

	err = parse_ip(skb, p, family);
	if (p->fragment && !err)
		err = match_fragment(p, fragment_edge(skb, p, family));
	if (err)
		return err;
	if (is_multicast(p->daddr, family)) /* the namespace's own kernel joins groups */
		return TC_ACT_SHOT;
	read_proxied_end(p, &j.responder, p->daddr, family, DIR_INGRESS);
	read_proxied_end(p, &j.initiator, p->saddr, family, DIR_EGRESS);
	source = j.initiator.endpoint;
	peer = j.responder.endpoint;
	if (!p->owner)
		return -DROP_PROXY_LEG_LOST;
#ifdef CHAINED
	if (!source && forwarded_origin(skb, p)) /* for a server leg from another port than the client's */
		p->origin = ORIGIN_OUTSIDE | ORIGIN_FORWARDED;
#endif
	j.now = now_seconds();
	j.side = make_key(&key, family, p->saddr, p->daddr, p->sport, p->dport, p->protocol);
	err = is_error(p, family) ? find_error_leg(skb, p, &key) : track(skb, p, family, &key, NULL, &j);
	if (err)
		return err;
	if (!IS_CHAINED && !peer && skb->mark == MARK_BYPASSED) /* a reset of refuse_for_proxy; the veth clears the proxy's own marks */
		return deliver_neighbour(skb, family, NULL);
	/* The stack must undo its translation of a flow between two local pods, or see both directions. */
	if (!IS_CHAINED && peer && source && p->stack)
		note_judged(skb, p);
	if (!peer || (source && p->stack))
#ifdef CHAINED
		return send_as_pod(skb, lookup_config(source));
#else
		return deliver_node(skb);
#endif
	err = within_bandwidth(skb, p, &key, peer, DIR_INGRESS);
	if ((p->lb & LB_REPLY) && !err)
		err = lb_turn_back(skb, p);
	if (err)
		return err;
	to = lookup_config(peer);
	return to ? deliver_local(skb, p, family, to) : -DROP_NO_CONFIG;
}

/* Ingress hook of the node's side of the proxy's veth: all that the proxy sends. */
SEC("tc")
int weir_from_proxy(struct __sk_buff *skb)
{
	struct packet p = { .l7 = L7_FROM_PROXY };
	int ret = -DROP_UNKNOWN_L3;

	if (!IS_CHAINED)
		clear_note(skb);
	if (skb->protocol == bpf_htons(ETH_P_IP))
		ret = from_proxy(skb, &p, FAMILY_V4);
	else if (skb->protocol == bpf_htons(ETH_P_IPV6))
		ret = from_proxy(skb, &p, FAMILY_V6);
	return finish_or_refuse(skb, &p, ret, DROP_PROXY_PORT_BUSY);
}

/* Runs in the proxy's namespace for a packet that no connected socket takes, and gives it to
 * the listener. A TCP listener also resets connections that no proxy knows. A datagram
 * without a row is a server's answer, not a query. */
SEC("sk_lookup")
int weir_listener(struct bpf_sk_lookup *ctx)
{
	const volatile struct bpf_sk_lookup *c = ctx; /* each field must be read by its own instruction */
	struct row_key key = { .port = { c->remote_port, bpf_htons(c->local_port) }, .protocol = c->protocol };
	struct bpf_sock *listener;

	key.family = c->family == AF_INET ? FAMILY_V4 : FAMILY_V6;
#pragma unroll
	for (int i = 0; i < 4; i++) { /* the fields of the other family are 0 */
		key.addr[0][i] = c->remote_ip6[i];
		key.addr[1][i] = c->local_ip6[i];
	}
	key.addr[0][0] |= c->remote_ip4;
	key.addr[1][0] |= c->local_ip4;
	if (key.protocol == IPPROTO_UDP && !bpf_map_lookup_elem(&weir_rows, &key))
		return SK_PASS;
	listener = find_listener(key.family, key.protocol);
	if (!listener)
		return SK_DROP;
	bpf_sk_assign(ctx, listener, 0);
	bpf_sk_release(listener);
	return SK_PASS;
}
