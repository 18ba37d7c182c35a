// SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause)
//go:build ignore

/* Services for the node's own processes.
 *
 * connect and sendmsg get a backend in place of a frontend, so no packet is rewritten.
 * recvmsg and getpeername show the frontend again. The hooks of a cgroup see the sockets of
 * all network namespaces; these programs change only those of the agent's.
 */
#include <linux/errno.h>
#include <linux/in.h>

#include "lib/address.h"
#include "lib/clock.h"
#include "lib/runs.h"

enum { REFUSE = 0, PROCEED = 1 };

/* The cookie of the agent's network namespace. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, __u64);
} weir_socknetns SEC(".maps");

/* By family - 1: a closed UDP port of the node; all 0: none is known. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 2);
	__type(key, __u32);
	__type(value, struct lb_addr);
} weir_sockclosed SEC(".maps");

/* An entry goes with its socket, so short connections do not push out idle ones. */
struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, 1); /* the agent chooses the room */
	__type(key, __u64);
	__type(value, struct sock_peer);
} weir_sockpeers SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, 1);
	__type(key, struct sock_flow_key);
	__type(value, struct lb_flow);
} weir_sockflows SEC(".maps");

static __always_inline bool of_this_node(void *ctx)
{
	const __u64 *netns = only_element(&weir_socknetns);

	return netns && *netns == bpf_get_netns_cookie(ctx);
}

/* hook is the family of the socket. ::ffff:a.b.c.d is read as IPv4. */
static __always_inline struct lb_addr read_peer(const volatile struct bpf_sock_addr *ctx, const __u8 hook)
{
	struct lb_addr a = { .port = ctx->user_port, .protocol = ctx->protocol, .family = FAMILY_V4 };

	if (hook == FAMILY_V4) {
		a.addr[0] = ctx->user_ip4;
		return a;
	}
	for (int i = 0; i < 4; i++)
		a.addr[i] = ctx->user_ip6[i];
	if (a.addr[0] || a.addr[1] || a.addr[2] != bpf_htonl(0xffff)) {
		a.family = FAMILY_V6;
	} else {
		a.addr[0] = a.addr[3];
		a.addr[2] = a.addr[3] = 0;
	}
	return a;
}

/* a has the family that read_peer found. */
static __always_inline void write_peer(volatile struct bpf_sock_addr *ctx, const __u8 hook, const struct lb_addr *a)
{
	ctx->user_port = a->port;
	if (hook == FAMILY_V4) {
		ctx->user_ip4 = a->addr[0];
	} else if (a->family == FAMILY_V4) {
		ctx->user_ip6[3] = a->addr[0];
	} else {
		for (int i = 0; i < 4; i++)
			ctx->user_ip6[i] = a->addr[i];
	}
}

static __always_inline bool same_peer(const struct lb_addr *a, const struct lb_addr *b)
{
	return same_address(a->addr, b->addr, FAMILY_V6) && a->port == b->port && a->family == b->family;
}

/* Sets c->backend for a new flow, and returns false if there is none. With affinity, the node keeps its backend. */
static __always_inline bool choose_new(struct lb_choice *c)
{
	__u32 affinity = c->service.affinity, now = read_clock();
	struct sock_flow_key key = { 0, c->key.peer, LB_AFFINITY };
	struct lb_flow *last = affinity ? bpf_map_lookup_elem(&weir_sockflows, &key) : NULL;

	if (last && now <= last->used + affinity) {
		c->backend = last->to;
		last->used = now;
		if (backend_index(c) >= 0)
			return true;
	}
	if (!c->service.count || load_backend(c, bpf_get_prandom_u32() % c->service.count))
		return false;
	if (affinity)
		lru_update(&weir_sockflows, &key, &(struct lb_flow){ c->backend, now });
	return true;
}

/* The same for a socket that sends without a connection, which keeps its backend. */
static __always_inline bool choose_for_datagram(struct lb_choice *c, __u64 cookie)
{
	struct sock_flow_key key = { cookie, c->key.peer, LB_FORWARD };
	const struct lb_flow *last = bpf_map_lookup_elem(&weir_sockflows, &key);

	if (last) {
		c->backend = last->to;
		if (still_serves(c))
			return true;
	}
	if (!choose_new(c))
		return false;
	lru_update(&weir_sockflows, &key, &(struct lb_flow){ .to = c->backend });
	return true;
}

/* A UDP socket may connect before its Service has a backend. A closed port refuses its datagrams
 * until the agent leads it to one. */
static __always_inline bool choose_closed_port(struct lb_choice *c)
{
	const struct lb_addr *closed = bpf_map_lookup_elem(&weir_sockclosed, &(__u32){ c->key.peer.family - 1 });

	if (!closed || !closed->port || c->key.peer.protocol != IPPROTO_UDP)
		return false;
	c->backend = *closed;
	return true;
}

static __always_inline void forget(void *map, const void *key)
{
	if (bpf_map_lookup_elem(map, key)) /* a lookup takes no lock */
		bpf_map_delete_elem(map, key);
}

static __always_inline int to_backend(struct bpf_sock_addr *ctx, const __u8 hook, const bool connects)
{
	if (!of_this_node(ctx))
		return PROCEED;
	struct sock_flow_key back = { bpf_get_socket_cookie(ctx), read_peer(ctx, hook), LB_REVERSE };
	const struct lb_service *service = bpf_map_lookup_elem(&weir_services, &back.peer);

	if (!service) { /* a backend that is addressed directly answers as itself */
		forget(&weir_sockflows, &back);
		if (connects)
			forget(&weir_sockpeers, &back.cookie);
		return PROCEED;
	}
	struct lb_choice c = { .service = *service, .key.peer = back.peer };
	const struct sock_peer *connected = bpf_map_lookup_elem(&weir_sockpeers, &back.cookie);

	/* A connected socket hears only its backend, and a process may repeat connect to learn the result. */
	if (connected && same_peer(&connected->frontend, &back.peer)) {
		c.backend = connected->backend;
		if (still_serves(&c)) {
			write_peer(ctx, hook, &c.backend);
			return PROCEED;
		}
	}
	if (!(connects ? choose_new(&c) || choose_closed_port(&c) : choose_for_datagram(&c, back.cookie))) {
		bpf_set_retval(-ECONNREFUSED);
		return REFUSE;
	}
	back.peer = c.backend;
	if (connects) {
		lru_update(&weir_sockpeers, &back.cookie, &(struct sock_peer){ c.key.peer, c.backend });
	} else {
		const struct lb_flow *known = bpf_map_lookup_elem(&weir_sockflows, &back);

		if (!known || !same_peer(&known->to, &c.key.peer))
			lru_update(&weir_sockflows, &back, &(struct lb_flow){ .to = c.key.peer });
	}
	write_peer(ctx, hook, &c.backend);
	return PROCEED;
}

static __always_inline int to_frontend(struct bpf_sock_addr *ctx, const __u8 hook)
{
	if (!of_this_node(ctx))
		return PROCEED;
	struct sock_flow_key back = { bpf_get_socket_cookie(ctx), read_peer(ctx, hook), LB_REVERSE };
	const struct sock_peer *connected = bpf_map_lookup_elem(&weir_sockpeers, &back.cookie);
	const struct lb_flow *flow;

	if (connected && same_peer(&connected->backend, &back.peer))
		write_peer(ctx, hook, &connected->frontend);
	else if ((flow = bpf_map_lookup_elem(&weir_sockflows, &back)))
		write_peer(ctx, hook, &flow->to);
	return PROCEED;
}

#define HOOK(name, call) SEC("cgroup/" #name) int weir_##name(struct bpf_sock_addr *ctx) { return call; }

HOOK(connect4, to_backend(ctx, FAMILY_V4, true))
HOOK(connect6, to_backend(ctx, FAMILY_V6, true))
HOOK(sendmsg4, to_backend(ctx, FAMILY_V4, false))
HOOK(sendmsg6, to_backend(ctx, FAMILY_V6, false))
HOOK(recvmsg4, to_frontend(ctx, FAMILY_V4))
HOOK(recvmsg6, to_frontend(ctx, FAMILY_V6))
HOOK(getpeername4, to_frontend(ctx, FAMILY_V4))
HOOK(getpeername6, to_frontend(ctx, FAMILY_V6))

SEC("cgroup/sock_release")
int weir_release(struct bpf_sock *ctx)
{
	if (of_this_node(ctx))
		forget(&weir_sockpeers, &(__u64){ bpf_get_socket_cookie(ctx) });
	return PROCEED;
}

char _license[] SEC("license") = "Dual BSD/GPL";
