// SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause)
//go:build ignore

/* The programs of a pod's veth, on its host side.
 *
 * Each hook has a tiny entry program, loaded once per endpoint with the
 * endpoint's constants, and a body, loaded once per shape. The entry hands the
 * constants over in skb->cb and jumps into the body. A packet that the pod sends
 * from its own address visits the fast path of its family on the way.
 */
#include <linux/bpf.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <linux/pkt_cls.h>
#include <stddef.h>
#include <bpf/bpf_helpers.h>
#include <bpf/bpf_endian.h>

#include "lib/config.h"
#if !defined(CHAINED) && !defined(ROUTER)
#define KNOWS_CLIENTS 1 /* see clients.h */
#endif
#include "lib/bandwidth.h"
#include "lib/admit.h"
#include "lib/bypass.h"
#include "lib/checksum.h"
#include "lib/deliver.h"
#include "lib/dnswatch.h"
#include "lib/drop.h"
#include "lib/endpoint.h"
#ifndef ROUTER
#include "lib/fastpath.h"
#endif
#include "lib/filtered.h"
#include "lib/hairpin.h"
#include "lib/lb.h"
#include "lib/neighbour.h"
#include "lib/refuse.h"
#include "lib/router.h"
#include "lib/uplink.h"
#include "lib/vxlan.h"
#ifdef CHAINED
#include "lib/chained.h"
#endif

#ifndef ROUTER
/* Drops and counts a packet whose body is not in the program array. It sends no event:
 * the kernel verifies the entry programs at every CNI ADD, and an event doubles that time.
 * The agent turns the counter into a warning. */
static __always_inline int missed_body(struct __sk_buff *skb, __u8 hook)
{
	count(DROP_MISSED_TAIL_CALL, hook, skb->len - ETH_HLEN);
#ifdef CHAINED
	if (has_flag(handed_endpoint(skb), CONFIG_AUDIT))
		return TC_ACT_UNSPEC;
#endif
	return TC_ACT_SHOT;
}

/* Whether the address at an offset of the IP or ARP header is the endpoint's. One
 * that has no address of the family has none. A frame that is too short matches no
 * address, and the body finds it invalid before it asks whose it is. */
static __always_inline bool is_own4(struct __sk_buff *skb, const __u32 offset)
{
	const __be32 *a = reach(skb, ETH_HLEN + offset, 4);

	return (void *)(a + 1) <= frame_end(skb) && weir_ipv4 && a[0] == weir_ipv4;
}

static __always_inline bool is_own6(struct __sk_buff *skb, const __u32 offset)
{
	const word64 *a = reach(skb, ETH_HLEN + offset, 16);
	const volatile word64 *own = (const volatile word64 *)weir_ipv6;
	__u64 high = own[0], low = own[1];

	return (void *)(a + 2) <= frame_end(skb) && (high | low) && a[0] == high && a[1] == low;
}

/* Returns only if the body is missing. */
static __always_inline void hand_over(struct __sk_buff *skb, __u32 flags, const __u32 body)
{
	skb->cb[CB_ENDPOINT] = weir_endpoint_id;
	skb->cb[CB_IDENTITY] = weir_identity;
	skb->cb[CB_FLAGS] = flags;
	bpf_tail_call_static(skb, &weir_calls, body);
}

/* Ingress hook: all that the pod sends. */
SEC("tc")
int weir_from_container(struct __sk_buff *skb)
{
	const __be32 *saddr = frame_start(skb) + ETH_HLEN + offsetof(struct iphdr, saddr);
	__be32 ipv4 = weir_ipv4;
	bool own = false;

#ifdef CHAINED
	skb->tc_index = weir_endpoint_id;
	if (take_reinjected(skb))
		return TC_ACT_UNSPEC;
#else
	clear_note(skb);
#endif
	/* This is is_own4 without its pull, which the fast path could not use and would have to jump over. */
	if (is_enabled(FAMILY_V4) && skb->protocol == bpf_htons(ETH_P_IP) && (void *)(saddr + 1) <= frame_end(skb) && ipv4 && *saddr == ipv4)
		hand_over(skb, 0, CALL_FAST4);
	/* The gateway's MAC, for ARP and neighbour discovery. */
	skb->cb[CB_MAC_HEAD] = MAC_HEAD(weir_node_mac);
	skb->cb[CB_MAC_TAIL] = MAC_TAIL(weir_node_mac);
	if (is_enabled(FAMILY_V6) && skb->protocol == bpf_htons(ETH_P_IPV6) && is_own6(skb, offsetof(struct ipv6hdr, saddr))) {
		hand_over(skb, 0, CALL_FAST6);
		own = true;
	} else if (is_enabled(FAMILY_V4) && skb->protocol == bpf_htons(ETH_P_IP)) {
		own = is_own4(skb, offsetof(struct iphdr, saddr));
	} else if (is_enabled(FAMILY_V4) && skb->protocol == bpf_htons(ETH_P_ARP)) {
		own = is_own4(skb, offsetof(struct arp_frame, sender) - ETH_HLEN);
	}
	hand_over(skb, own ? 0 : HANDOVER_FOREIGN, CALL_FROM_BODY);
	return missed_body(skb, DIR_EGRESS);
}

/* Egress hook: all that the node sends to the pod. */
SEC("tc")
int weir_to_container(struct __sk_buff *skb)
{
	__be16 protocol = skb->protocol;
	__u32 flags = 0;

	if (is_enabled(FAMILY_V4) && protocol == bpf_htons(ETH_P_IP) && !is_own4(skb, offsetof(struct iphdr, daddr)))
		flags = HANDOVER_NOT_FOR_POD;
	if (is_enabled(FAMILY_V6) && protocol == bpf_htons(ETH_P_IPV6) && !is_own6(skb, offsetof(struct ipv6hdr, daddr)))
		flags = HANDOVER_NOT_FOR_POD;
	skb->cb[CB_MAC_HEAD] = MAC_HEAD(weir_node_mac);
	skb->cb[CB_MAC_TAIL] = MAC_TAIL(weir_node_mac);
	hand_over(skb, flags, CALL_TO_BODY);
	return missed_body(skb, DIR_INGRESS);
}
#endif

/* What both bodies start with. */
static __always_inline void open_packet(struct __sk_buff *skb, struct packet *p, __u8 hook)
{
	p->owner = skb->cb[CB_ENDPOINT];
	p->owner_identity = skb->cb[CB_IDENTITY];
	p->endpoint = p->owner;
	p->hook = hook;
	p->direction = hook;
}

/* Ends a body. The sender gets an answer if the packet is dropped for the reason refused
 * (0: none), or because the proxy cannot take it. */
static __always_inline int finish_or_refuse(struct __sk_buff *skb, struct packet *p, int ret, const int refused)
{
	int verdict;

#ifdef ENABLE_L7
	if (unlikely(ret == -DROP_PROXY_DOWN || ret == -DROP_PROXY_LATE))
		p->rule = 0; /* it has allowed the packet */
#endif
	verdict = finish(skb, p, ret);

#ifdef CHAINED
	/* The filters of the other plugin run too. They have seen a request go to the backend, so a
	 * stateful one would drop the reply from the frontend. */
	if (likely(verdict == TC_ACT_OK))
		return p->hook == DIR_INGRESS && (p->lb & LB_REPLY) ? TC_ACT_OK : TC_ACT_UNSPEC;
#endif
#ifdef ENABLE_L7
	if (unlikely(ret == -DROP_PROXY_DOWN || ret == -DROP_PROXY_LATE))
		return refuse_for_proxy(skb, p);
#endif
	return refused && unlikely(ret == -refused) && !make_refusal(skb, p) ? send_back(skb) : verdict;
}

static __always_inline int from_ip(struct __sk_buff *skb, struct packet *p, const __u8 family, __u32 flags)
{
	struct endpoint_config *config, *to = NULL;
	__u32 owner = p->owner, peer;
	struct endpoint_info *info;
	struct judgement j = {};
	struct ct_entry *e;
	union ct_key key;
	int err;

	err = parse_ip(skb, p, family);
	if (unlikely(err))
		return err;
	if (family == FAMILY_V6 && unlikely(is_link_icmp6(p)))
#ifdef CHAINED
		return check_nd(skb, p);
#else
		return answer_nd(skb, p);
#endif
	if (!IS_ROUTER && unlikely(flags & HANDOVER_FOREIGN))
		return -DROP_INVALID_SOURCE;
	if (IS_ROUTER && is_error(p, family) && !take_routed_error(skb, p))
		return -DROP_ICMP_UNRELATED;
	if (unlikely(is_multicast(p->daddr, family)))
		return -DROP_MULTICAST;
	if (unlikely(same_address(p->saddr, p->daddr, family)))
		return -DROP_SELF;
	if (unlikely(p->fragment)) {
		err = match_fragment(p, fragment_edge(skb, p, family));
		if (err)
			return err;
	}
	if (family == FAMILY_V4 && unlikely(is_forbidden_icmp4(p)))
		return -DROP_FORBIDDEN_ICMP4;
	if (unlikely(writes_over_header(skb, p, family)))
		return -DROP_PARTIAL_CHECKSUM;

	config = read_side(&j.initiator, owner);
	if (!config)
		return -DROP_NO_CONFIG;
	if (unlikely(!config->first_packet))
		config->first_packet = bpf_ktime_get_boot_ns();

	/* Until an adopted pod is exposed, a local backend would take it for an outside client. */
	if (lb_table() && (!IS_CHAINED || config->ifindex)) {
		err = lb_select(skb, p, family);
		if (unlikely(err))
			return err;
		if (unlikely(p->lb & LB_HAIRPIN)) {
			err = judge_hairpin(skb, p, &j.initiator) ?: lb_translate(skb, p, true) ?: back_up_hairpin(p);
			return err ? err : deliver_local(skb, p, family, config);
		}
	}
	e = find_packet(p, family, &key, &j);
	if (!IS_ROUTER && likely(e))
		to = known_peer(e, p, family, &j);
	if (unlikely(!to)) {
		info = lookup_endpoint(p->daddr, family);
		if (info) {
			to = read_side(&j.responder, info->id);
			if (!to)
				return -DROP_NO_CONFIG;
		} else {
			p->stack = IS_ROUTER ? CT_STACK : way_out(p, e);
		}
	}
	if (!IS_CHAINED && !IS_ROUTER)
		filter_local(p, e, &j);
	if (!IS_CHAINED && !IS_ROUTER && unlikely(p->sport == bpf_htons(DNS_PORT))) /* deliver_local skips the client's hook */
		watch_answer(skb, p, e, &j);
	peer = j.responder.endpoint;
	err = admit(skb, p, family, &key, e, &j);
	if (unlikely(err))
		return err;
	err = within_bandwidth(skb, p, &key, owner, DIR_EGRESS);
#ifdef ENABLE_L7
	/* A packet for a local pod that must pass the stack goes to the proxy at that pod's hook; see filtered.h.
	 * Only this hook knows that a flow is late, so it resets such a one itself. */
	if (p->leg != LEG_DIRECT && !err && (IS_CHAINED || IS_ROUTER || !to || !p->stack || (p->l7 & L7_LATE)))
		return lb_translate(skb, p, false) ?: deliver_proxy(skb, p);
#endif
	if (IS_CHAINED) /* the other plugin delivers it */
		return err ?: lb_translate(skb, p, false);
	if (p->lb && !err)
		err = lb_translate(skb, p, to && !p->stack);
	if (unlikely(err))
		return err;
	if (!IS_ROUTER && to && unlikely(p->stack))
		note_judged(skb, p);
	if (IS_ROUTER || unlikely(p->stack))
		return deliver_node(skb); /* a pod's own program sees to its limit */
	if (!to)
		return deliver_neighbour(skb, family, NULL);
	if (unlikely(p->ttl <= 1) && !(p->lb & LB_REPLY)) /* the stack sends "time exceeded" to the source, which must be the pod's */
		return deliver_node(skb);
	err = within_bandwidth(skb, p, &key, peer, DIR_INGRESS);
	return unlikely(err) ? err : deliver_local(skb, p, family, to);
}

/* The full path, for any frame that a pod sends. */
SEC("tc")
int weir_from_body(struct __sk_buff *skb)
{
	struct endpoint_config *config = lookup_config(skb->cb[CB_ENDPOINT]);
	__be16 protocol = skb->protocol;
	__u32 flags = skb->cb[CB_FLAGS];
	struct packet p = {};
	int ret = -DROP_UNKNOWN_L3, verdict;

	open_packet(skb, &p, DIR_EGRESS);
	p.src_identity = p.owner_identity; /* for drops before the addresses are read */
	if (unlikely(!config))
		ret = -DROP_NO_CONFIG;
#ifdef CHAINED
	else if (unlikely(!has_pod_mac(skb, config, ETH_ALEN))) /* a bridge would learn the MAC */
#else
	else if (unlikely(!note_mac(skb, config, !(flags & HANDOVER_FOREIGN))))
#endif
		ret = -DROP_INVALID_SOURCE;
	else if (unlikely(skb->vlan_present || protocol == bpf_htons(ETH_P_8021Q) || protocol == bpf_htons(ETH_P_8021AD)))
		ret = -DROP_VLAN;
#ifdef ENABLE_IPV4
	else if (protocol == bpf_htons(ETH_P_IP))
		ret = from_ip(skb, &p, FAMILY_V4, flags);
	else if (protocol == bpf_htons(ETH_P_ARP))
#ifdef CHAINED
		ret = check_arp(skb, flags);
#else
		ret = answer_arp(skb);
#endif
#endif
#ifdef ENABLE_IPV6
	else if (protocol == bpf_htons(ETH_P_IPV6))
		ret = from_ip(skb, &p, FAMILY_V6, flags);
#endif
#ifdef CHAINED
	if (unlikely(ret < 0))
		ret = review_drop(skb, &p, -ret);
#elif !defined(ROUTER)
	if (unlikely(ret < 0) && is_from_router(skb, &p, -ret))
		bpf_tail_call_static(skb, &weir_routing, CALL_FROM_BODY);
#endif
	verdict = reject_denied(skb, &p, ret, finish_or_refuse(skb, &p, ret, DROP_NO_SERVICE_BACKEND));
	if (!IS_CHAINED && !IS_ROUTER && verdict == TC_ACT_OK && !p.stack)
		bpf_tail_call_static(skb, &weir_exits, EXIT_REPLY);
	return verdict;
}

#ifndef ROUTER
/* Tries the fast path, and leaves all other packets to weir_from_body. */
static __always_inline int from_fast(struct __sk_buff *skb, const __u8 family)
{
	int verdict;

	if (is_enabled(family) && likely(fast_path(skb, family, &verdict)))
		return verdict;
	bpf_tail_call_static(skb, &weir_calls, CALL_FROM_BODY);
	return missed_body(skb, DIR_EGRESS);
}

SEC("tc")
int weir_from_fast4(struct __sk_buff *skb)
{
	return from_fast(skb, FAMILY_V4);
}

SEC("tc")
int weir_from_fast6(struct __sk_buff *skb)
{
	return from_fast(skb, FAMILY_V6);
}

/* The end of the fast path for a segment into the tunnel. It is a program of its own, because the
 * fast path has no stack left. */
SEC("tc")
int weir_to_tunnel(struct __sk_buff *skb)
{
	__u32 device = skb->cb[CB_TUNNEL];

	return skb->protocol == bpf_htons(ETH_P_IP) ? send_through_tunnel(skb, FAMILY_V4, device) : send_through_tunnel(skb, FAMILY_V6, device);
}
#endif

/* Neighbour discovery of the node reaches the pod without policy; everything
 * else of its kind does not. A router's packet has lost its 255 (RFC 4861). What the
 * node says to routers on every link of its own is no fault, and ends here. */
static __always_inline int pass_nd(struct __sk_buff *skb, const struct packet *p)
{
#ifdef CHAINED
	return receive_nd(skb, p);
#endif
	if (!skb->ingress_ifindex && is_for_routers(p))
		return TC_ACT_SHOT;
	if (p->fragment || p->ttl != 255 ||
	    (p->icmp_type != ICMP6_NEIGHBOUR_SOLICITATION && p->icmp_type != ICMP6_NEIGHBOUR_ADVERTISEMENT))
		return -DROP_FORBIDDEN_ICMP6;
	return TC_ACT_OK;
}

/* Whether a packet on its way to the pod was made on this node. What was received,
 * forwarded or masqueraded carries its device; but the kernel does not hand that on
 * to each piece of a datagram that it cuts, while what a socket of the node sent
 * still has that. */
static __always_inline bool made_here(struct __sk_buff *skb, const struct packet *p)
{
	return !skb->ingress_ifindex && (likely(!p->fragment) || skb->sk);
}

/* Whether a packet with a pod's address may enter the node's stack by that device. */
static __always_inline bool may_speak_for(__u32 device, const struct endpoint_info *pod)
{
#ifdef ENABLE_L7
	if (device && device == proxy_device())
		return true;
#endif
	return device == pod->ifindex;
}

/* The device by which a packet with a pod's address entered the node. */
#ifdef CHAINED
#define ingress_link(skb, pod) (sender_of(skb) == (pod)->id ? opaque((pod)->ifindex) : (skb)->ingress_ifindex)
#else
#define ingress_link(skb, pod) ((skb)->ingress_ifindex)
#endif

/* Whether a packet is for a host behind the pod. It also checks the source, because the router's
 * programs know neither the other pods nor the proxy. */
OUT_OF_LINE int is_for_router(struct __sk_buff *skb, const struct packet *p)
{
	const struct endpoint_info *from;

	if (!p || !is_behind_pod(skb, p->daddr, p->family))
		return false;
	from = lookup_endpoint(p->saddr, p->family);
	return !from || may_speak_for(skb->ingress_ifindex, from);
}

/* Read anew each time, so that the verifier need not follow two paths through a body. */
static __always_inline bool is_from_uplink(const volatile struct __sk_buff *skb)
{
	return !IS_CHAINED && !IS_ROUTER && (skb->cb[CB_FLAGS] & HANDOVER_UPLINK);
}

static __always_inline int to_ip(struct __sk_buff *skb, struct packet *p, const __u8 family, __u32 flags)
{
	struct judgement j = {};
	struct endpoint_info *from;
	struct ct_entry *e;
	union ct_key key;
	int err;

	_Static_assert(HANDOVER_UPLINK == CT_STACK, "");
	p->stack = ~opaque(flags) & CT_STACK;
	err = parse_ip(skb, p, family);
	if (unlikely(err))
		return err;
	if (family == FAMILY_V6 && unlikely(is_link_icmp6(p)))
		return pass_nd(skb, p);
	if (unlikely(is_multicast(p->daddr, family)))
		return -DROP_MULTICAST;
	if (!IS_ROUTER && unlikely(flags & HANDOVER_NOT_FOR_POD))
		return -DROP_NOT_ENDPOINT;
	if (unlikely(same_address(p->saddr, p->daddr, family)))
		return -DROP_SELF;

	if (!read_side(&j.responder, p->owner))
		return -DROP_NO_CONFIG;
	/* A pod of this node whose packet came through the node's stack. */
	from = lookup_endpoint(p->saddr, family);
	if (from) {
		if (unlikely(!may_speak_for(ingress_link(skb, from), from)) && !is_judged_piece(skb, p)) {
			p->origin = ORIGIN_FORGED;
			return -DROP_FORGED_POD;
		}
		if (!read_side(&j.initiator, from->id))
			return -DROP_NO_CONFIG;
		if (!IS_CHAINED && !IS_ROUTER)
			follow_note(skb, p);
	} else if (!made_here(skb, p)) {
		p->origin = ORIGIN_OUTSIDE;
#ifdef CHAINED
		p->origin |= forwarded_origin(skb, p);
#else
		p->origin |= origin_by_ttl(p);
#endif
	}
	if (unlikely(p->fragment)) {
		err = match_fragment(p, fragment_edge(skb, p, family));
		if (err)
			return err;
	}
	if (family == FAMILY_V4 && unlikely(is_forbidden_icmp4(p)))
		return -DROP_FORBIDDEN_ICMP4;
	e = find_packet(p, family, &key, &j);
	if (!IS_ROUTER && unlikely(p->sport == bpf_htons(DNS_PORT)))
		watch_answer(skb, p, e, &j);
#ifdef CHAINED
	if (unlikely(!e || is_syn(p->tcp_flags))) {
		note_passive_sender(skb, p, &j);
		note_node_client(skb, p);
	}
	follow_first_hook(p, e, &j);
#endif
	err = admit(skb, p, family, &key, e, &j);
#ifdef ENABLE_L7
	if (p->leg != LEG_DIRECT && !(p->l7 & L7_FROM_PROXY) && !err) /* the proxy answers through the stack, so a SYN goes there first */
		return is_from_uplink(skb) && is_syn(p->tcp_flags) ? TC_ACT_OK : deliver_proxy(skb, p);
#endif
	if ((p->lb & LB_REPLY) && !err)
		err = lb_turn_back(skb, p);
	if (unlikely(err))
		return err;
	err = within_bandwidth(skb, p, &key, p->owner, DIR_INGRESS);
	return !err && is_from_uplink(skb) ? deliver_from_uplink(skb, p) : err;
}

/* The device has no neighbour discovery of its own, so a frame to the pod gets its MACs here. */
static __always_inline void address_frame(struct __sk_buff *skb)
{
	const struct endpoint_config *config = lookup_config(skb->cb[CB_ENDPOINT]);
	struct ethhdr *eth = frame_start(skb);

	if (config && !is_from_uplink(skb) && (void *)(eth + 1) <= frame_end(skb)) {
		copy_mac(eth->h_dest, config->mac);
		*(__u32 *)eth->h_source = skb->cb[CB_MAC_HEAD];
		*(__u16 *)(eth->h_source + 4) = skb->cb[CB_MAC_TAIL];
	}
}

SEC("tc")
int weir_to_body(struct __sk_buff *skb)
{
	__be16 protocol = skb->protocol;
	__u32 flags = skb->cb[CB_FLAGS];
	struct packet p = {};
	int ret = -DROP_UNKNOWN_L3;

#ifdef KNOWS_CLIENTS
	if (unlikely((skb->mark & MARK_MASK) == MARK_FORWARDED) && !is_from_uplink(skb))
		bpf_tail_call_static(skb, &weir_forwarding, FORWARDING_TO_POD);
#endif
	if (!IS_CHAINED)
		address_frame(skb);
	open_packet(skb, &p, DIR_INGRESS);
	if (unlikely(skb->vlan_present || protocol == bpf_htons(ETH_P_8021Q) || protocol == bpf_htons(ETH_P_8021AD)))
		ret = -DROP_VLAN;
#ifdef ENABLE_IPV4
	else if (protocol == bpf_htons(ETH_P_IP))
		ret = to_ip(skb, &p, FAMILY_V4, flags);
	else if (protocol == bpf_htons(ETH_P_ARP))
		ret = TC_ACT_OK;
#endif
#ifdef ENABLE_IPV6
	else if (protocol == bpf_htons(ETH_P_IPV6))
		ret = to_ip(skb, &p, FAMILY_V6, flags);
#endif
#ifdef CHAINED
	if (unlikely(ret < 0))
		ret = review_drop(skb, &p, -ret);
#elif !defined(ROUTER)
	if (unlikely(ret == -DROP_NOT_ENDPOINT) && is_for_router(skb, &p))
		bpf_tail_call_static(skb, &weir_routing, CALL_TO_BODY);
#endif
	return finish_or_refuse(skb, &p, ret, 0);
}

#ifndef ROUTER
/* Ingress hook of an uplink. It hands the segments that bypass the stack to the body of their
 * pod, and drops nothing itself. */
SEC("tc")
int weir_from_netdev(struct __sk_buff *skb)
{
	__be16 protocol = skb->protocol;

	if (IS_CHAINED || skb->pkt_type != PACKET_HOST || skb->vlan_present)
		return TC_ACT_UNSPEC;
	if (is_enabled(FAMILY_V4) && protocol == bpf_htons(ETH_P_IP))
		return from_uplink(skb, FAMILY_V4);
	if (is_enabled(FAMILY_V6) && protocol == bpf_htons(ETH_P_IPV6))
		return from_uplink(skb, FAMILY_V6);
	return TC_ACT_UNSPEC;
}
#endif

char _license[] SEC("license") = "Dual BSD/GPL";
