// SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause)
//go:build ignore

/* The programs of the VXLAN device. They choose and check the outer header; policy is left to
 * the programs of the pods. For those the device is an uplink with one neighbour: see bypass.h.
 */
#include <linux/if_packet.h>

#include "lib/drop.h"
#include "lib/endpoint.h"
#include "lib/plain.h"
#include "lib/vxlan.h"

/* The VNI is the identity of the sending pod if its number means the same on all nodes. Otherwise
 * it is this one. Policy always takes the identity from the ipcache. */
#define VNI_BY_ADDRESS 6
/* The sender has shared numbers, but none for the labels of this pod. So any shared number that
 * the receiver knows for the address is out of date. */
#define VNI_PROVISIONAL 7
#define MIN_PROVISIONAL 0xff0000 /* as in pkg/identity/cache */
/* The first byte of a VNI is the kind of the sender's store. The nodes change their store one by
 * one, and the numbers of one store say nothing about those of the other. */
#define VNI_STORE_SHIFT 16
#define MAX_STORE 1

static __always_inline bool is_shared_number(__u32 identity)
{
	return identity >= 256 && identity <= 65535;
}

/* As in pkg/datapath/tunnel. The nftables table lets no packet without this mark leave with a
 * node's address and the tunnel's port. */
#define MARK_TUNNEL 0x05000000

static __always_inline const struct tunnel_peer *find_peer(const __be32 *addr, const __u8 family)
{
	struct ipcache_key key = { .prefixlen = family == FAMILY_V4 ? 64 : 160, .family = family };

	for (int i = 0; i < address_words(family); i++)
		key.ip6[i] = addr[i];
	return bpf_map_lookup_elem(&weir_tunnels, &key);
}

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

static __always_inline __u32 vni_of(const __be32 *source, const __u8 family, const struct tunnel_peer *peer)
{
	const struct endpoint_info *pod = peer->shared ? lookup_endpoint(source, family) : NULL;

	if (pod && is_shared_number(pod->identity))
		return peer->store << VNI_STORE_SHIFT | pod->identity;
	return pod && pod->identity >= MIN_PROVISIONAL ? peer->store << VNI_STORE_SHIFT | VNI_PROVISIONAL : VNI_BY_ADDRESS;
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

/* Returns the verdict or a negative drop reason. */
static __always_inline int encapsulate(struct __sk_buff *skb, const __u8 family)
{
	/* The MACs of pkg/datapath/tunnel: that of every node's device, then that of its neighbour. */
	const __u16 device[3] = { 0x5702, 0x4945, 0x0252 }, neighbour[3] = { 0x5702, 0x4945, 0x0352 };
	void *frame = reach(skb, 0, plain_l4(family));
	const struct tunnel_peer *peer;
	bool bypassed;
	__u32 vni;

	if (frame + plain_l4(family) > frame_end(skb))
		return -DROP_INVALID_PACKET;
	peer = find_peer(plain_daddr(frame, family), family);
	if (!peer) /* the kernel joins groups on every device */
		return is_multicast(plain_daddr(frame, family), family) ? TC_ACT_SHOT : -DROP_TUNNEL_DESTINATION;
	vni = vni_of(plain_saddr(frame, family), family, peer);
	bypassed = !same_mac(frame + ETH_ALEN, device); /* the stack would have written this source */
	copy_mac(frame, device);
	copy_mac(frame + ETH_ALEN, neighbour);
	if (bypassed && peer->family == FAMILY_V4 && peer->uplink) {
		int verdict = send_outer(skb, outer_ecn(frame, family), peer, vni);

		if (likely(verdict != TC_ACT_UNSPEC))
			return verdict;
	}
	return set_outer(skb, peer, vni);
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
	if (key.tunnel_id == VNI_BY_ADDRESS)
		return 0;
	store = key.tunnel_id >> VNI_STORE_SHIFT;
	number = (__u16)key.tunnel_id;
	if (store > MAX_STORE || (number != VNI_PROVISIONAL && !is_shared_number(number)))
		return DROP_TUNNEL_IDENTITY;
	if (peer->shared && peer->store == store && has_other_number(plain_saddr(frame, family), family, number))
		return DROP_TUNNEL_IDENTITY;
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
