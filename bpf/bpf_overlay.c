// SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause)
//go:build ignore

/* The programs of the VXLAN device. They choose and check the outer header; policy is left to
 * the programs of the pods. For those the device is an uplink with one neighbour: see bypass.h.
 */
#include <linux/if_packet.h>

#include "lib/conntrack.h"
#include "lib/drop.h"
#include "lib/endpoint.h"
#include "lib/labels.h"
#include "lib/plain.h"
#include "lib/vxlan.h"

/* As in pkg/datapath/tunnel. The nftables table lets no packet without this mark leave with a
 * node's address and the tunnel's port. */
#define MARK_TUNNEL 0x05000000

/* Drops a packet. Its event shows the inner header, and names no pod as the source. */
OUT_OF_LINE int turn_away(struct __sk_buff *skb, __u32 direction, __u32 reason)
{
	struct packet p = { .origin = ORIGIN_FORGED, .direction = direction, .identified = 1 };

	if (skb->protocol == bpf_htons(ETH_P_IP))
		parse_ip(skb, &p, FAMILY_V4);
	else if (skb->protocol == bpf_htons(ETH_P_IPV6))
		parse_ip(skb, &p, FAMILY_V6);
	p.src_identity = p.family == FAMILY_V4 ? IDENTITY_WORLD_IPV4 : IDENTITY_WORLD_IPV6;
	identify_peer(p.daddr, p.family, ORIGIN_HERE, &p.dst_identity, &p.dst_prefix_identity);
	return drop(skb, &p, reason);
}

/* Tells the device the outer header. Returns the verdict or a negative drop reason. */
static OUT_OF_LINE int set_outer(struct __sk_buff *skb, const struct tunnel_peer *peer, __u32 vni)
{
	struct bpf_tunnel_key key = { .tunnel_id = vni, .tunnel_ttl = OUTER_TTL };
	__u64 flags = BPF_F_TUNINFO_IPV6;

	if (peer->family == FAMILY_V4) {
		key.remote_ipv4 = bpf_ntohl(peer->ip4);
		key.local_ipv4 = bpf_ntohl(peer->local4);
		flags = BPF_F_ZERO_CSUM_TX;
	} else {
		copy_address(key.remote_ipv6, peer->ip6);
		copy_address(key.local_ipv6, peer->local);
	}
	skb->mark = (skb->mark & ~MARK_MASK) | MARK_TUNNEL;
	return bpf_skb_set_tunnel_key(skb, &key, sizeof(key), flags) ? -DROP_TUNNEL_DESTINATION : TC_ACT_UNSPEC;
}

/* Whether a frame may begin a flow, and has the source that a node gives to its forwarded clients. */
static __always_inline bool may_have_label(struct __sk_buff *skb, const void *frame, const __u8 family)
{
	__u32 identity, prefix_identity;
	__be32 source[4] = {};

	if (!may_begin_flow(skb, frame, family))
		return false;
	for (int i = 0; i < address_words(family); i++)
		source[i] = plain_saddr(frame, family)[i];
	identify_remote(source, family, ORIGIN_HERE, &identity, &prefix_identity);
	return is_forwarded_client(prefix_identity);
}

/* Labels a frame with the client that bpf_nodeport.c has left for it. */
OUT_OF_LINE int label_own_client(struct __sk_buff *skb)
{
	struct lb_addr client = {};
	struct packet p = {};

	if (!needs_label(skb, &p))
		return 0;
	get_client(skb, client.addr);
	client.family = p.family;
	return send_label(skb, &client, skb->cb[CB_ANSWERED]);
}

/* Returns the verdict or a negative drop reason. */
static __always_inline int encapsulate(struct __sk_buff *skb, const __u8 family)
{
	void *frame = reach(skb, 0, plain_l4(family));
	const struct tunnel_peer *peer;
	bool bypassed, of_nodeport, of_netfilter;
	__u32 vni;
	int verdict;

	if (frame + plain_l4(family) > frame_end(skb))
		return -DROP_INVALID_PACKET;
	if (family == FAMILY_V6 && unlikely(is_announcement(frame)))
		return finish_announcement(skb);
	peer = find_peer(plain_daddr(frame, family), family);
	if (!peer) /* the kernel joins groups on every device */
		return is_multicast(plain_daddr(frame, family), family) ? TC_ACT_SHOT : -DROP_TUNNEL_DESTINATION;
	vni = vni_of(plain_saddr(frame, family), family, peer);
	bypassed = !is_from_stack(frame);
	address_inner(frame);
	if (bypassed) {
		verdict = send_outer(skb, outer_ecn(frame, family), peer, vni, skb->ifindex);
		return likely(verdict != TC_ACT_UNSPEC) ? verdict : set_outer(skb, peer, vni);
	}

	of_nodeport = (skb->mark & MARK_MASK) == MARK_FORWARDED;
	of_netfilter = vni == VNI_BY_ADDRESS && may_have_label(skb, frame, family);
	verdict = set_outer(skb, peer, vni);
	if (verdict == TC_ACT_UNSPEC && of_nodeport)
		label_own_client(skb);
	else if (verdict == TC_ACT_UNSPEC && of_netfilter)
		bpf_tail_call_static(skb, &weir_forwarding, FORWARDING_TO_TUNNEL);
	return verdict;
}

/* Egress hook: all that the node and its pods send through the tunnel. */
SEC("tc")
int weir_to_overlay(struct __sk_buff *skb)
{
	__be16 protocol = skb->protocol;
	int ret = -DROP_UNKNOWN_L3;

	if (protocol == bpf_htons(ETH_P_IP))
		ret = encapsulate(skb, FAMILY_V4);
	else if (protocol == bpf_htons(ETH_P_IPV6))
		ret = encapsulate(skb, FAMILY_V6);
	return unlikely(ret < TC_ACT_UNSPEC) ? turn_away(skb, DIR_EGRESS, -ret) : ret;
}

/* Fills in key, and returns whether the outer source is an address of the peer. Both families
 * count, so the nodes can change their underlay one by one. */
static __always_inline bool is_sent_by(struct __sk_buff *skb, const struct tunnel_peer *peer, struct bpf_tunnel_key *key)
{
	if (!bpf_skb_get_tunnel_key(skb, key, sizeof(*key), 0))
		return peer->ip4 && peer->ip4 == bpf_htonl(key->remote_ipv4);
	return !bpf_skb_get_tunnel_key(skb, key, sizeof(*key), BPF_F_TUNINFO_IPV6) && peer->ip6[0] &&
	       same_address(peer->ip6, key->remote_ipv6, FAMILY_V6);
}

/* Whether the ipcache is out of date: the address has gone to another pod, or its pod has other labels. */
static __always_inline bool has_other_number(const __be32 *source, const __u8 family, __u32 number)
{
	__u32 identity, prefix_identity;
	__be32 addr[4] = {};

	for (int i = 0; i < address_words(family); i++)
		addr[i] = source[i];
	identify_remote(addr, family, ORIGIN_OUTSIDE, &identity, &prefix_identity);
	return is_shared_number(identity) && identity != number;
}

/* Whether the local pod that a frame is for would have its flow with an unknown pod too. An outdated
 * identity then gives the sender no right. The pod's own programs judge the frame afterwards. */
OUT_OF_LINE int needs_no_identity(struct __sk_buff *skb, __u32 family)
{
	const struct endpoint_info *pod;
	struct judgement j = {};
	const struct ct_entry *e;
	struct packet p = {};
	union ct_key key;

	if (family == FAMILY_V4 ? parse_ip(skb, &p, FAMILY_V4) : parse_ip(skb, &p, FAMILY_V6))
		return false;
	pod = lookup_endpoint(p.daddr, p.family);
	if (!pod || !read_side(&j.responder, pod->id))
		return false;

	e = family == FAMILY_V4 ? find_packet(&p, FAMILY_V4, &key, &j) : find_packet(&p, FAMILY_V6, &key, &j);
	p.reply = e && is_reply(e, &j);

	/* Only the identity of the prefix is kept, because an ipBlock holds whatever the pod's labels are. */
	identify_remote(p.saddr, p.family, ORIGIN_OUTSIDE, &p.src_identity, &p.src_prefix_identity);
	p.src_identity = IDENTITY_UNKNOWN_POD;
	return !judge_direction(&p, j.responder.word, j.responder.endpoint, p.reply ? DIR_EGRESS : DIR_INGRESS);
}

/* Returns 0, or the reason to drop a packet from the tunnel. */
static __always_inline int check_sender(struct __sk_buff *skb, const __u8 family)
{
	void *frame = reach(skb, 0, plain_l4(family));
	const struct tunnel_peer *peer;
	struct bpf_tunnel_key key;
	__u32 store, number;

	if (frame + plain_l4(family) > frame_end(skb))
		return DROP_INVALID_PACKET;
	peer = find_peer(plain_saddr(frame, family), family);
	if (!peer || !is_sent_by(skb, peer, &key))
		return DROP_TUNNEL_SOURCE;
	if (key.tunnel_id == VNI_BY_ADDRESS) {
		if (may_have_label(skb, frame, family))
			receive_label(skb, peer);
		return 0;
	}
	store = key.tunnel_id >> VNI_STORE_SHIFT;
	number = (__u16)key.tunnel_id;
	if (store > MAX_STORE || (number != VNI_PROVISIONAL && !is_shared_number(number)))
		return DROP_TUNNEL_IDENTITY;
	if (peer->shared && peer->store == store && has_other_number(plain_saddr(frame, family), family, number))
		return needs_no_identity(skb, family) ? 0 : DROP_TUNNEL_IDENTITY;
	return 0;
}

/* Ingress hook, before all other programs. A packet goes on only if the node that has its inner
 * source has sent it. */
SEC("tc")
int weir_from_overlay(struct __sk_buff *skb)
{
	__be16 protocol = skb->protocol;
	int reason = DROP_UNKNOWN_L3;

	if (unlikely(skb->vlan_present))
		reason = DROP_VLAN;
	else if (protocol == bpf_htons(ETH_P_IP))
		reason = check_sender(skb, FAMILY_V4);
	else if (protocol == bpf_htons(ETH_P_IPV6))
		reason = check_sender(skb, FAMILY_V6);
	return unlikely(reason) ? turn_away(skb, DIR_INGRESS, reason) : TC_ACT_UNSPEC;
}

char _license[] SEC("license") = "Dual BSD/GPL";
