/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Chained mode: the link belongs to another plugin, whose bridge or routes deliver the packets.
 *
 * So ARP and neighbour discovery pass, and a packet between two local pods meets the hooks of both.
 * The first one judges both ends, and writes the sender's id into tc_index. That field survives
 * bridges, ifb devices and fragmentation, which the ingress device does not; and unlike the mark,
 * no firewall uses it. The second hook needs it to tell the pod's packets from forged ones.
 */
#pragma once
#include "audit.h"
#include "bridge.h"
#include "conntrack.h"
#include "drop.h"
#include "neighbour.h"
#include "router.h"

/* Whether the frame has the pod's MAC at an offset. */
static __always_inline bool has_pod_mac(struct __sk_buff *skb, const struct endpoint_config *config, const __u32 offset)
{
	const __u16 *mac = frame_start(skb) + offset;

	return config && (void *)(mac + 3) <= frame_end(skb) && same_mac(mac, config->mac);
}

/* A pod may speak for its own address, or probe with none. */
static __always_inline int check_arp(struct __sk_buff *skb, __u32 flags)
{
	const struct arp_frame *f = reach(skb, 0, sizeof(*f));

	if ((void *)(f + 1) > frame_end(skb) || f->hardware_length != 6 || f->protocol_length != 4)
		return -DROP_INVALID_PACKET;
	if ((flags & HANDOVER_FOREIGN) && (f->sender[0] | f->sender[1] | f->sender[2] | f->sender[3]))
		return -DROP_INVALID_SOURCE;
	return TC_ACT_OK;
}

static __always_inline bool is_link_local(const __be32 *addr)
{
	return addr[0] == bpf_htonl(0xfe800000);
}

static __always_inline bool is_node_address(const __be32 *addr)
{
	__u32 identity, prefix_identity;

	identify_remote(addr, FAMILY_V6, ORIGIN_HERE, &identity, &prefix_identity);
	return identity == IDENTITY_HOST;
}

/* The link-local address of a pod is not known, so any counts that the node does not have. */
static __always_inline bool may_claim(const struct endpoint_config *pod, const __be32 *addr)
{
	return is_link_local(addr) ? !is_node_address(addr) : same_address(addr, pod->ip6, FAMILY_V6);
}

/* Neighbour discovery passes without policy, so the node must not route it away. */
static __always_inline bool stays_on_link(const struct endpoint_config *pod, const __be32 *to)
{
	return is_multicast(to, FAMILY_V6) || is_link_local(to) || (to[0] == pod->ip6[0] && to[1] == pod->ip6[1]) || is_node_address(to);
}

static __always_inline bool is_about_neighbour(const struct packet *p)
{
	return p->icmp_type == ICMP6_NEIGHBOUR_SOLICITATION || p->icmp_type == ICMP6_NEIGHBOUR_ADVERTISEMENT;
}

/* For a pod's message of which is_link_icmp6 holds. Membership reports pass, because a bridge
 * forwards solicitations by them. */
OUT_OF_LINE int check_nd(struct __sk_buff *skb, const struct packet *p)
{
	const struct endpoint_config *pod = lookup_config(handed_endpoint(skb));
	__be32 target[4];

	if (!p || !pod)
		return -DROP_NO_CONFIG;
	if ((p->saddr[0] | p->saddr[1] | p->saddr[2] | p->saddr[3]) && !may_claim(pod, p->saddr))
		return -DROP_INVALID_SOURCE;
	if (p->fragment || !stays_on_link(pod, p->daddr))
		return -DROP_FORBIDDEN_ICMP6;
	if (!is_about_neighbour(p))
		return is_for_routers(p) && is_multicast(p->daddr, FAMILY_V6) ? TC_ACT_OK : -DROP_FORBIDDEN_ICMP6;
	if (p->icmp_type == ICMP6_NEIGHBOUR_SOLICITATION)
		return TC_ACT_OK;
	return !bpf_skb_load_bytes(skb, p->l4 + 8, target, sizeof(target)) && may_claim(pod, target) ? TC_ACT_OK : -DROP_INVALID_SOURCE;
}

/* The same for a message to a pod. It takes no router advertisement or query from another pod. */
static __always_inline int receive_nd(const struct __sk_buff *skb, const struct packet *p)
{
	if (p->fragment || (skb->tc_index && !is_about_neighbour(p)))
		return -DROP_FORBIDDEN_ICMP6;
	if (is_about_neighbour(p) || p->icmp_type == ICMP6_ROUTER_ADVERTISEMENT)
		return p->ttl == 255 ? TC_ACT_OK : -DROP_FORBIDDEN_ICMP6;
	return p->icmp_type == ICMP6_MLD_QUERY && is_multicast(p->daddr, FAMILY_V6) ? TC_ACT_OK : -DROP_FORBIDDEN_ICMP6;
}

/* For a passive pod's packet that the node's stack has translated. The first hook has reported its
 * egress verdict. If a cluster IP leads it back to its sender, it is kube-proxy's hairpin, and no outside client. */
OUT_OF_LINE int note_passive_sender(struct __sk_buff *skb, struct packet *p, struct judgement *j)
{
	if (!p || !j || !skb->tc_index || !is_passive(sender_of(skb)))
		return 0;
	j->initiator.settings |= CONFIG_QUIET;
	p->exempt = skb->tc_index == (p->owner | INDEX_PRESUMED);
	return 0;
}

/* origin_by_ttl for a packet that no local pod has sent, else 0. */
static __always_inline __u8 forwarded_origin(const struct __sk_buff *skb, const struct packet *p)
{
	return origin_by_ttl(p) * is_equal(skb->tc_index, 0);
}

/* Notes that a process of the node has connected to a Service, which the kubelet's probes never do. */
OUT_OF_LINE int note_node_client(struct __sk_buff *skb, struct packet *p)
{
	const volatile struct bpf_sock *sk = skb->sk;

	if (!p || !sk || skb->ingress_ifindex || !is_syn(p->tcp_flags))
		return 0;
	if (p->family == FAMILY_V4 ? sk->dst_ip4 != p->daddr[0] : sk->dst_ip6[0] != p->daddr[0] || sk->dst_ip6[3] != p->daddr[3])
		p->presumed = EVENT_SERVICE;
	return 0;
}

/* Makes a local pod's packet look on the second hook as it did on the first. */
static __always_inline void follow_first_hook(struct packet *p, const struct ct_entry *e, const struct judgement *j)
{
	if (!e || !j->initiator.endpoint)
		return;
	p->counted = !(e->flags & CT_STACK); /* else the stack has translated it, and the first hook saw another flow */
	if (is_reply(e, j) || (is_syn(p->tcp_flags) && (e->flags & CT_CLOSING)))
		return;
	p->stack = e->flags & CT_STACK;
	p->lb = (e->flags & CT_SERVICE) / (CT_SERVICE / LB_REQUEST);
}

/* Whether a packet to a pod is no news on a bridge: it was flooded to all ports, or it is the node's
 * redirect for a packet that left by the device that it came from. */
static __always_inline bool is_bridge_noise(struct __sk_buff *skb, const struct packet *p, __u32 reason)
{
	if (p->hook != DIR_INGRESS)
		return false;
	if (reason == DROP_FORBIDDEN_ICMP4 || reason == DROP_FORBIDDEN_ICMP6) {
		if (!skb->ingress_ifindex)
			return true;
	} else if (reason != DROP_MULTICAST && reason != DROP_NOT_ENDPOINT && reason != DROP_UNKNOWN_L3) {
		return false;
	}
	return !has_pod_mac(skb, lookup_config(p->owner), 0);
}

/* Whether the address at an offset of the frame is that of a node or of a known pod. */
OUT_OF_LINE int names_member(struct __sk_buff *skb, __u32 offset, __u32 family)
{
	__u32 identity, prefix_identity;
	__be32 addr[4] = {};

	if (family == FAMILY_V4 ? bpf_skb_load_bytes(skb, offset, addr, 4) : bpf_skb_load_bytes(skb, offset, addr, 16))
		return false;
	identify_peer(addr, family == FAMILY_V4 ? FAMILY_V4 : FAMILY_V6, ORIGIN_HERE, &identity, &prefix_identity);
	if (identity == IDENTITY_WORLD_IPV4 || identity == IDENTITY_WORLD_IPV6)
		return false;
	return !is_unknown_pod(identity) && identity >> 24 != IDENTITY_SCOPE_PREFIX;
}

/* Whether an IPv6 packet from a pod advertises the address of a node or of another pod. It reads the
 * frame itself, because one with a foreign MAC or a VLAN tag has not been parsed. */
OUT_OF_LINE int advertises_member(struct __sk_buff *skb)
{
	const __u32 message = ETH_HLEN + sizeof(struct ipv6hdr), target_at = message + 8;
	const struct endpoint_config *pod = lookup_config(handed_endpoint(skb));
	struct { __u8 next, hop_limit; } header;
	__be32 target[4];
	__u8 type;

	if (!pod || bpf_skb_load_bytes(skb, ETH_HLEN + offsetof(struct ipv6hdr, nexthdr), &header, sizeof(header)) || header.hop_limit != 255)
		return false;
	if (header.next != IPPROTO_ICMPV6) /* an advertisement could hide behind these */
		return header.next == IPPROTO_HOPOPTS || header.next == IPPROTO_ROUTING || header.next == IPPROTO_DSTOPTS;
	if (bpf_skb_load_bytes(skb, message, &type, 1) || type != ICMP6_NEIGHBOUR_ADVERTISEMENT)
		return false;
	if (bpf_skb_load_bytes(skb, target_at, target, sizeof(target)) || same_address(target, pod->ip6, FAMILY_V6))
		return false;
	return names_member(skb, target_at, FAMILY_V6);
}

/* Whether the packet would let its pod pose as a node or as another pod, or read their traffic. Any
 * other foreign address is harmless to the rules that name pods and nodes. */
static __always_inline bool is_spoofed(struct __sk_buff *skb, const struct packet *p)
{
	const bool sent = p->hook == DIR_EGRESS;
	const bool foreign = skb->cb[CB_FLAGS] & (HANDOVER_FOREIGN | HANDOVER_NOT_FOR_POD);

	switch (skb->protocol) {
	case bpf_htons(ETH_P_IP):
		return foreign && names_member(skb, ETH_HLEN + (sent ? offsetof(struct iphdr, saddr) : offsetof(struct iphdr, daddr)), FAMILY_V4);
	case bpf_htons(ETH_P_IPV6):
		if (sent && advertises_member(skb))
			return true;
		return foreign && names_member(skb, ETH_HLEN + (sent ? offsetof(struct ipv6hdr, saddr) : offsetof(struct ipv6hdr, daddr)), FAMILY_V6);
	case bpf_htons(ETH_P_ARP):
		return foreign && names_member(skb, offsetof(struct arp_frame, sender), FAMILY_V4);
	case bpf_htons(ETH_P_8021Q): /* a second tag hides the addresses */
	case bpf_htons(ETH_P_8021AD):
		return sent;
	}
	return false;
}

/* Whether the packet opens no connection of the pod itself, to which its deny rules would apply. */
static __always_inline bool is_beyond_rules(const struct __sk_buff *skb, __u32 reason)
{
	return (skb->cb[CB_FLAGS] & (HANDOVER_FOREIGN | HANDOVER_NOT_FOR_POD)) || reason == DROP_MULTICAST ||
	       reason == DROP_UNKNOWN_L3 || reason == DROP_ICMP_UNRELATED;
}

static __always_inline bool is_policy_reason(__u32 reason)
{
	return reason == DROP_POLICY || reason == DROP_POLICY_DENY || reason == DROP_IDENTITY_UNKNOWN || reason == DROP_PREFIX_CLOSED;
}

/* Whether a packet passes although there is a reason to drop it. */
OUT_OF_LINE int passes_in_audit(struct __sk_buff *skb, const struct packet *p, __u32 reason)
{
	if (!p)
		return false;
#ifdef ENABLE_L7
	if (p->leg != LEG_DIRECT || has_sets(p)) /* it would pass the proxy by */
		return false;
#endif
	if (has_flag(p->owner, CONFIG_UNGUARDED) && !is_policy_reason(reason))
		return true;
	if (!has_flag(p->owner, CONFIG_AUDIT) || !has_flag(p->endpoint, CONFIG_AUDIT)) {
		if (!has_flag(NODE_CONFIG, CONFIG_UNGUARDED) || !is_beyond_rules(skb, reason))
			return false;
	}
	return !has_flag(NODE_CONFIG, CONFIG_ANTI_SPOOF) || !is_spoofed(skb, p);
}

/* Whether the packet belongs to a host behind a router pod. Only the other end's policy judges it. */
OUT_OF_LINE int is_routed(struct __sk_buff *skb, struct packet *p, __u32 reason)
{
	if (!p || !p->family || (p->family == FAMILY_V6 && is_link_icmp6(p)))
		return false;
	if (reason == DROP_NOT_ENDPOINT)
		return is_behind_pod(skb, p->daddr, p->family);
	return p->hook == DIR_EGRESS && is_from_router(skb, p, reason);
}

/* Decides about a packet with a drop reason. Returns a verdict, or the negative reason. */
OUT_OF_LINE int review_drop(struct __sk_buff *skb, struct packet *p, __u32 reason)
{
	bool passes;

	if (is_routed(skb, p, reason))
		return TC_ACT_OK;
	passes = passes_in_audit(skb, p, reason);
	if (!p || is_bridge_noise(skb, p, reason))
		return passes ? TC_ACT_OK : TC_ACT_SHOT;
	if (!passes)
		return -reason;
	if (p->family && !p->identified)
		identify(p);
	notify(skb, p, EVENT_AUDIT, reason);
	return TC_ACT_OK;
}

/* Lets a packet of the proxy enter the node by the link of the pod whose address it has. There it
 * meets the other plugin's firewall and routing rules. A bridge takes a port's MAC for its own. */
static __always_inline int send_as_pod(struct __sk_buff *skb, const struct endpoint_config *pod)
{
	struct ethhdr *eth = frame_start(skb);

	if (!pod || (void *)(eth + 1) > frame_end(skb))
		return -DROP_NO_CONFIG;
	copy_mac(eth->h_dest, pod->node_mac);
	copy_mac(eth->h_source, pod->mac);
	skb->mark = MARK_REINJECTED; /* a pod cannot set it: a veth clears the mark */
	return bpf_redirect(pod->ifindex, BPF_F_INGRESS);
}
