// SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause)
//go:build ignore

/* Host policy: the programs for the packets that the node itself gets and sends.
 *
 * They run on hooks of netfilter, not on devices. There the kernel has routed and translated a
 * packet, so none can reach the node by a new device, a tunnel or a Service without being judged.
 * The node is the endpoint NODE_CONFIG. Its flows have a table of their own, because a flow
 * between the node and its pod is also one of that pod.
 */
#include "lib/common.h"
#include "lib/netfilter.h"
#include "lib/origin.h"
#include "lib/ports.h"
#include "lib/related.h"

#define MARK_AGENT 0x0e000000 /* of the agent's own sockets; see pkg/datapath/attach */

struct host_key {
	__be32 node[4];
	__be32 peer[4];
	__be16 node_port;
	__be16 peer_port;
	__u8 protocol;
	__u8 family;
	__u8 pad[2];
};

struct host_flow {
	__u32 expires;  /* seconds of CLOCK_MONOTONIC; TCP stays until the table needs the room */
	__u32 revision; /* that allowed it; 0: it began without a policy */
	__u32 rule;
	__u8 direction; /* of its first packet */
	__u8 of_agent;
	__u8 answered;
	__u8 closing; /* a FIN or RST was seen */
};

struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, 65536);
	__uint(key_size, sizeof(struct host_key));
	__uint(value_size, sizeof(struct host_flow));
} weir_hostflows SEC(".maps");

/* The UDP port of the tunnel between nodes; 0: there is none. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, __u32);
} weir_hosttunnel SEC(".maps");

/* NAT_FIRST_NODE_PORT if the source port tells the outside clients that other nodes forward, else 0. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, __u32);
} weir_hostfwd SEC(".maps");

/* What is known of a packet beside its headers. */
struct visit {
	struct side node; /* without CONFIG_HOST in its settings, no policy selects the node */
	__u32 ifindex;
	__u32 now;
	bool from_proxy;
	bool of_agent;
	bool connected; /* see has_connection */
};

/* The agent sets the flag after the word and clears it before, so the word counts only if the
 * flag was set both before and after it was read. */
static __always_inline struct side read_node(void)
{
	const volatile struct endpoint_config *config = lookup_config(NODE_CONFIG);
	struct side s = {};

	if (config && (config->flags & CONFIG_HOST))
		s = side_of(config, NODE_CONFIG);
	return s;
}

/* An outside client that another node forwards has that node's address, but not its rights. */
static __always_inline void identify_forwarded(const struct packet *p, __be16 client_port, __u32 *identity, __u32 *prefix_identity)
{
	__u32 *first;

	if (!is_other_node(*identity) || (p->protocol != IPPROTO_TCP && p->protocol != IPPROTO_UDP))
		return;
	first = only_element(&weir_hostfwd);
	if (!first || !*first || !is_forwarded_port(client_port))
		return;
	*identity = p->family == FAMILY_V4 ? IDENTITY_WORLD_IPV4 : IDENTITY_WORLD_IPV6;
	*prefix_identity = p->family == FAMILY_V4 ? IDENTITY_FORWARDED_IPV4 : IDENTITY_FORWARDED_IPV6;
}

OUT_OF_LINE int identify_ends(struct packet *p, const struct visit *v)
{
	const struct endpoint_info *pod;

	if (!p || !v)
		return 0;
	if (p->hook == DIR_EGRESS) {
		p->src_identity = IDENTITY_HOST;
		identify_peer(p->daddr, p->family, ORIGIN_HERE, &p->dst_identity, &p->dst_prefix_identity);
		if (p->reply)
			identify_forwarded(p, p->dport, &p->dst_identity, &p->dst_prefix_identity);
		return 0;
	}
	pod = lookup_endpoint(p->saddr, p->family);
	p->origin = pod && pod->ifindex != v->ifindex && !v->from_proxy ? ORIGIN_FORGED : ORIGIN_OUTSIDE;
	p->dst_identity = IDENTITY_HOST;
	identify_peer(p->saddr, p->family, p->origin, &p->src_identity, &p->src_prefix_identity);
	if (p->reply)
		return 0;

	identify_forwarded(p, p->sport, &p->src_identity, &p->src_prefix_identity);
	if (is_other_node(p->src_identity) && origin_by_ttl(p)) { /* a pod whose node has no host policy */
		p->src_identity = IDENTITY_UNKNOWN_POD;
		p->src_prefix_identity = 0;
	}
	return 0;
}

OUT_OF_LINE int report(const struct packet *p, const struct visit *v, __u32 type, __u32 reason)
{
	struct __sk_buff device = {}; /* an event reads only this field */

	if (!p || !v)
		return 0;
	device.ifindex = v->ifindex;
	if (type == EVENT_DROP)
		count(reason, p->direction & 1, p->length);
	if (has_share(NODE_CONFIG, type == EVENT_DROP, p->direction, v->now))
		send_event(&device, p, type, reason, p->reply);
	return 0;
}

/* Judges a flow, and reports a verdict that is new. Returns whether the packet may pass. */
static __always_inline bool judge_flow(struct packet *p, const struct visit *v, struct host_flow *flow)
{
	int reason = judge_direction(p, v->node.word, NODE_CONFIG, flow->direction);

	if (reason && !(v->node.settings & CONFIG_AUDIT)) {
		report(p, v, EVENT_DROP, reason);
		return false;
	}
	if (p->rule != flow->rule)
		report(p, v, reason ? EVENT_AUDIT : EVENT_VERDICT, reason);
	flow->rule = p->rule;
	flow->revision = v->node.word >> 32;
	return true;
}

/* The built-in rules "neighbour discovery" and "ICMP errors". Their packets are no flows. */
static __always_inline bool is_control(const struct packet *p)
{
	if (p->family == FAMILY_V6 && p->protocol == IPPROTO_ICMPV6 &&
	    ((p->icmp_type >= ICMP6_MLD_QUERY && p->icmp_type <= ICMP6_NEIGHBOUR_ADVERTISEMENT) || p->icmp_type == ICMP6_MLD2_REPORT))
		return true;
	return is_error(p, p->family);
}

/* The built-in rule "tunnel between nodes". Each flow inside has a source port of its own, and
 * these would push the node's flows out of the table. */
static __always_inline bool is_tunnel(const struct packet *p)
{
	__u32 *port, identity, prefix_identity;

	if (p->protocol != IPPROTO_UDP)
		return false;
	port = only_element(&weir_hosttunnel);
	if (!port || !*port || *port != bpf_ntohs(p->dport))
		return false;
	identify_remote(p->hook == DIR_EGRESS ? p->daddr : p->saddr, p->family, ORIGIN_OUTSIDE, &identity, &prefix_identity);
	return is_other_node(identity);
}

/* Whether a packet belongs to a known flow. A SYN never does. */
static __always_inline bool belongs(const struct host_flow *flow, const struct packet *p, __u32 now)
{
	if (p->protocol == IPPROTO_TCP)
		return !is_syn(p->tcp_flags);
	if (is_icmp(p->family, p->protocol) && (flow->direction != p->hook) != (p->icmp_type == echo_reply(p->family)))
		return false;
	return now < flow->expires;
}

/* Whether the backups of the peer may still be those of a former owner of its address. */
OUT_OF_LINE int awaits_purge(const struct host_key *key)
{
	struct lb_addr peer;

	if (!key)
		return false;
	fill_end(&peer, key->peer, 0, 0, key->family);
	return !!bpf_map_lookup_elem(&weir_purges, &peer);
}

/* Finds a flow, and restores it if it was evicted. */
static __always_inline struct host_flow *find_host_flow(const struct host_key *key, __u32 now)
{
	struct host_flow *flow = bpf_map_lookup_elem(&weir_hostflows, key);
	struct backup_key at;

	if (likely(flow))
		return flow;
	__builtin_memcpy(at.key, key, sizeof(*key));
	at.kind = BACKUP_HOST;
	flow = find_backup(&at, now);
	if (!flow || awaits_purge(key))
		return NULL;
	bpf_map_update_elem(&weir_hostflows, key, flow, BPF_NOEXIST);
	return bpf_map_lookup_elem(&weir_hostflows, key);
}

OUT_OF_LINE int back_up_host_flow(const struct host_key *key, const struct host_flow *flow)
{
	struct backup_key at = { .kind = BACKUP_HOST };
	struct backup b = {};
	struct host_flow *copy = (void *)b.value;

	if (!key || !flow)
		return 0;
	__builtin_memcpy(at.key, key, sizeof(*key));
	*copy = *flow;
	copy->expires = b.expires = copy->closing ? 0 : backup_expiry(copy->expires);
	fill_end(copy->direction == DIR_EGRESS ? &b.client : &b.server, key->node, key->node_port, key->protocol, key->family);
	fill_end(copy->direction == DIR_EGRESS ? &b.server : &b.client, key->peer, key->peer_port, key->protocol, key->family);
	set_accounts(&b, &b.client, &b.server);
	return outlasts_answer(&b.server) && set_backup(&at, &b, true);
}

/* Notes a packet that passes with its flow. A flow has a backup from its answer, for TCP from the
 * end of the handshake, to the first FIN or RST. */
static __always_inline void renew_host_flow(const struct host_key *key, struct host_flow *flow, const struct packet *p, __u32 now)
{
	const struct host_flow before = *flow;

	flow->answered |= flow->direction != p->hook;
	if (before.closing || (p->tcp_flags & TCP_SYN))
		return;
	if (p->tcp_flags & (TCP_FIN | TCP_RST))
		flow->closing = true;
	flow->expires = now + (p->protocol == IPPROTO_TCP ? TIMEOUT_ESTABLISHED : flow->answered ? TIMEOUT_ANSWERED : TIMEOUT_OTHER);
	if (flow->answered && (flow->closing || !before.answered || is_backup_due(before.expires, flow->expires)))
		back_up_host_flow(key, flow);
}

/* Returns whether a packet may pass. An open TCP connection always may; other flows are judged
 * again when the policy has changed. */
OUT_OF_LINE int follow(struct packet *p, const struct visit *v)
{
	struct host_flow flow = {}, *known;
	struct host_key key = {};
	bool out, selected;

	if (!p || !v)
		return false;
	out = p->hook == DIR_EGRESS;
	selected = v->node.settings & CONFIG_HOST;
	copy_address(key.node, out ? p->saddr : p->daddr);
	copy_address(key.peer, out ? p->daddr : p->saddr);
	key.node_port = out ? p->sport : p->dport;
	key.peer_port = out ? p->dport : p->sport;
	key.protocol = p->protocol;
	key.family = p->family;
	known = find_host_flow(&key, v->now);
	if (known && belongs(known, p, v->now)) {
		if (p->protocol == IPPROTO_TCP || !selected || known->of_agent || known->revision == v->node.word >> 32) {
			renew_host_flow(&key, known, p, v->now);
			return true;
		}
		p->reply = known->direction != p->hook;
		/* A denied flow keeps its entry while the initiator goes on: see is_denied. */
		if (!p->reply)
			known->expires = v->now + TIMEOUT_OTHER;
		flow = *known;
	} else {
		flow.direction = p->hook;
		flow.of_agent = v->of_agent;
	}
	if (selected && !flow.of_agent && !(p->protocol == IPPROTO_TCP && !is_syn(p->tcp_flags) && v->connected)) {
		identify_ends(p, v);
		if (!judge_flow(p, v, &flow))
			return false;
	}
	flow.expires = v->now + (flow.answered ? TIMEOUT_ANSWERED : TIMEOUT_OTHER);
	lru_update(&weir_hostflows, &key, &flow); /* after a failure the next packet is judged too */
	return true;
}

static __always_inline int decide(struct bpf_nf_ctx *ctx, struct visit *v, const __u8 hook)
{
	struct packet p = { .hook = hook, .direction = hook };
	int err;

	if (v->ifindex == LOOPBACK_IFINDEX)
		return NF_ACCEPT;
	v->node = read_node();
	v->now = bpf_ktime_get_ns() / 1000000000ULL;
	v->connected = has_connection(ctx->skb);
	err = read_packet(ctx, &p);
	if (err) {
		if ((v->node.settings & (CONFIG_HOST | CONFIG_AUDIT)) != CONFIG_HOST)
			return NF_ACCEPT;
		report(&p, v, EVENT_DROP, -err);
		return NF_DROP;
	}
	/* The kernel cannot use a later fragment without the first one, which is judged. */
	if (p.fragment == FRAGMENT_LATER || is_control(&p) || is_tunnel(&p))
		return NF_ACCEPT;
	return opaque(follow(&p, v)) & NF_ACCEPT; /* the verifier must see that it is 0 or 1 */
}

/* Hook input: all that is delivered to the node. */
SEC("netfilter")
int weir_to_node(struct bpf_nf_ctx *ctx)
{
	const struct net_device *in = ctx->state->in;
	struct visit v = { .ifindex = in->ifindex };

	v.from_proxy = in->name[0] == 'l' && in->name[1] == 'x' && in->name[2] == 'c' && in->name[3] == '_'; /* lxc_proxy */
	return decide(ctx, &v, DIR_INGRESS);
}

/* Hook postrouting. Unlike the hook output, it knows the device after a translation. Forwarded
 * packets pass it too. */
SEC("netfilter")
int weir_from_node(struct bpf_nf_ctx *ctx)
{
	struct visit v = {};

	if (ctx->skb->skb_iif)
		return NF_ACCEPT;
	v.ifindex = ctx->state->out->ifindex;
	v.of_agent = (ctx->skb->mark & MARK_MASK) == MARK_AGENT;
	return decide(ctx, &v, DIR_EGRESS);
}

char _license[] SEC("license") = "Dual BSD/GPL";
