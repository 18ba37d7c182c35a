/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* How a node tells the backend's node which outside client a forwarded flow belongs to; see clients.h.
 *
 * Each SYN and each datagram has a label in its inner source MAC. An IPv4 address is its own label. The
 * label of an IPv6 address is a hash, and an announcement with the whole address precedes the packet until
 * the backend has answered. That is a shortened copy of the packet, to a MAC that nobody has.
 *
 * A source port goes from client to client. So a packet whose label does not fit the record ends that
 * record and its verdict, and a lost announcement admits nobody.
 *
 * Nodes that know no labels pass the packets and ignore the announcements. So nothing is negotiated.
 */
#pragma once
#include <linux/pkt_cls.h>
#include "identity.h"
#include "origin.h"
#include "tunnel.h"

#define LABEL_PREFIX 0x5802 /* the first two bytes of the MAC */
#define ANNOUNCEMENT_MAC { 0x5702, 0x4945, 0x0452 }
#define ANNOUNCED_OFFSET TCP_HEADER /* of the address in the transport header; the kernel may still write a checksum before it */
#define ANNOUNCE_AGAIN 32 /* one in so many datagrams of an answered flow, for a node that has lost the record */

struct labelled_mac {
	__u16 prefix;
	__u32 label;
} __attribute__((packed, aligned(2)));

/* Never 0. */
static __always_inline __u32 label_of(const struct lb_addr *client)
{
	__u32 label = client->addr[0];

	if (client->family == FAMILY_V6) {
		for (int i = 1; i < 4; i++)
			label = label * 0x9e3779b1 + client->addr[i];
	}
	return label ?: 1;
}

/* False only for a frame that can begin no flow. The caller has checked that it holds its IP header. */
static __always_inline bool may_begin_flow(struct __sk_buff *skb, const void *frame, const __u8 family)
{
	if (plain_protocol(frame, family) != IPPROTO_TCP || !is_plain(frame, family) || frame + plain_l4(family) + TCP_HEADER > frame_end(skb))
		return true;
	return is_syn(plain_tcp_flags(frame, family));
}

/* Fills in p, and returns whether the packet is a SYN, or a datagram with ports. */
OUT_OF_LINE int needs_label(struct __sk_buff *skb, struct packet *p)
{
	if (!p || (skb->protocol == bpf_htons(ETH_P_IP) ? parse_ipv4(skb, p) : parse_ipv6(skb, p)) || p->fragment == FRAGMENT_LATER)
		return false;
	return p->protocol == IPPROTO_UDP || (p->protocol == IPPROTO_TCP && is_syn(p->tcp_flags));
}

/* The address of a client goes from one program of the tunnel's egress hook to the next in skb->cb. */
#define CB_ANSWERED 4

static __always_inline void put_client(volatile struct __sk_buff *skb, const __be32 *addr, const __u8 family)
{
#pragma unroll
	for (int i = 0; i < 4; i++)
		skb->cb[i] = i < address_words(family) ? addr[i] : 0;
}

static __always_inline void get_client(const volatile struct __sk_buff *skb, __be32 *addr)
{
#pragma unroll
	for (int i = 0; i < 4; i++)
		addr[i] = skb->cb[i];
}

static __always_inline bool is_announcement(const struct ethhdr *eth)
{
	const __u16 nobody[3] = ANNOUNCEMENT_MAC;

	return same_mac(eth->h_dest, nobody);
}

/* Labels a frame that is ready for the tunnel's device. */
OUT_OF_LINE int send_label(struct __sk_buff *skb, const struct lb_addr *client, __u32 answered)
{
	const __u16 device[3] = DEVICE_MAC, nobody[3] = ANNOUNCEMENT_MAC;
	struct labelled_mac source = { .prefix = LABEL_PREFIX };

	if (!client)
		return 0;
	source.label = label_of(client);
	bpf_skb_store_bytes(skb, ETH_ALEN, &source, ETH_ALEN, 0);
	if (client->family == FAMILY_V4 || (answered && bpf_get_prandom_u32() % ANNOUNCE_AGAIN))
		return 0;

	/* The copy passes the hook at once, where finish_announcement gets it. */
	put_client(skb, client->addr, FAMILY_V6);
	bpf_skb_store_bytes(skb, 0, nobody, ETH_ALEN, 0);
	bpf_clone_redirect(skb, skb->ifindex, 0);
	return bpf_skb_store_bytes(skb, 0, device, ETH_ALEN, 0);
}

/* Makes the announcement of send_label's copy. Returns the verdict. */
OUT_OF_LINE int finish_announcement(struct __sk_buff *skb)
{
	struct packet p = {};
	__be32 client[4];
	__be16 length;

	if (!needs_label(skb, &p) || p.family != FAMILY_V6)
		return TC_ACT_SHOT;
	get_client(skb, client);
	length = bpf_htons(p.l4 + ANNOUNCED_OFFSET + sizeof(client) - plain_l4(FAMILY_V6));

	if (bpf_skb_change_tail(skb, p.l4 + ANNOUNCED_OFFSET + sizeof(client), 0) ||
	    bpf_skb_store_bytes(skb, ETH_HLEN + offsetof(struct ipv6hdr, payload_len), &length, sizeof(length), 0) ||
	    bpf_skb_store_bytes(skb, p.l4 + ANNOUNCED_OFFSET, client, sizeof(client), 0))
		return TC_ACT_SHOT;
	return TC_ACT_UNSPEC;
}

/* Whether policy may judge the packet's flow by this address. A node must not lend the rights of a pod or of an
 * outside API server. The address of a node does not count for a pod that it has masqueraded. */
OUT_OF_LINE int may_be_client(const struct packet *p, const struct lb_addr *client)
{
	struct ipcache_key key = { .prefixlen = 160 };
	__u32 identity, prefix_identity;

	if (!p || !client || !client->family)
		return false;
	identify_remote(client->addr, client->family, ORIGIN_HERE, &identity, &prefix_identity);
	if (is_node(identity))
		return !origin_by_ttl(p);

	key.family = client->family;
	copy_address(key.ip6, client->addr);
	return is_world(identity) && !is_forwarded_client(prefix_identity) && !bpf_map_lookup_elem(&weir_apiservers, &key);
}

/* Deletes one leg of the packet's flow, if it was judged by a client's address. */
OUT_OF_LINE int forget_verdict(const struct packet *p, __u32 leg)
{
	struct backup_key at __attribute__((aligned(8))) = {};
	union ct_key *key = (void *)&at;
	const struct ct_entry *e;

	if (!p)
		return 0;
	if (p->family == FAMILY_V4)
		make_key(key, FAMILY_V4, p->saddr, p->daddr, p->sport, p->dport, p->protocol);
	else
		make_key(key, FAMILY_V6, p->saddr, p->daddr, p->sport, p->dport, p->protocol);
	set_key_leg(key, p->family, leg);
	at.kind = backup_kind_of(p->family);

	e = find_flow(key, p->family) ?: find_backup(&at, read_clock());
	return e && (e->flags & CT_BY_CLIENT) ? delete_flow(&at) : 0;
}

/* Records whose flow the packet belongs to. client has no family if that is not known. */
OUT_OF_LINE int record_client(const struct packet *p, const struct lb_addr *client)
{
	void *table = only_element(&weir_svcflows);
	const struct lb_flow *known;
	struct lb_flow_key key;
	struct lb_flow record;

	if (!p || !client || !table)
		return 0;
	client_key(&key, p, true);
	known = find_client(&key);
	if (known && client->family && !addresses_differ(known->to.addr, client->addr))
		return 0;

	forget_verdict(p, LEG_DIRECT);
	forget_verdict(p, LEG_CLIENT);
	if (known) {
		delete_backup((void *)&key);
		bpf_map_delete_elem(table, &key);
	}
	if (!may_be_client(p, client))
		return 0;

	record.to = *client;
	record.used = label_of(client);
	return lru_update(table, &key, &record);
}

OUT_OF_LINE int has_label(const struct packet *p, __u32 label)
{
	const struct lb_flow *known;
	struct lb_flow_key key;

	if (!p)
		return false;
	client_key(&key, p, true);
	known = find_client(&key);
	return known && known->used == label;
}

/* Whether the other end of the tunnel is a node of this cluster, and not one of a peer. */
OUT_OF_LINE int is_of_this_cluster(const struct tunnel_peer *peer)
{
	__u32 identity, prefix_identity;
	__be32 addr[4] = {};

	if (!peer)
		return false;
	if (peer->family == FAMILY_V4)
		addr[0] = peer->ip4;
	else
		copy_address(addr, peer->ip6);
	identify_remote(addr, peer->family, ORIGIN_HERE, &identity, &prefix_identity);
	return is_node(identity);
}

/* Reads a frame that a node has sent with the source of its forwarded clients. */
OUT_OF_LINE int receive_label(struct __sk_buff *skb, const struct tunnel_peer *peer)
{
	const __u16 neighbour[3] = NEIGHBOUR_MAC;
	struct ethhdr eth __attribute__((aligned(8)));
	const struct labelled_mac *source = (void *)eth.h_source;
	struct lb_addr client = {};
	struct packet p = {};

	if (!needs_label(skb, &p) || bpf_skb_load_bytes(skb, 0, &eth, sizeof(eth)))
		return 0;
	if (source->prefix != LABEL_PREFIX)
		return record_client(&p, &client);

	bpf_skb_store_bytes(skb, ETH_ALEN, neighbour, ETH_ALEN, 0); /* as the bypass expects it */
	if (is_announcement(&eth)) {
		if (!bpf_skb_load_bytes(skb, p.l4 + ANNOUNCED_OFFSET, client.addr, sizeof(client.addr)) && p.family == FAMILY_V6)
			client.family = FAMILY_V6;
	} else if (has_label(&p, source->label)) {
		return 0;
	} else if (p.family == FAMILY_V4) {
		client.addr[0] = source->label;
		client.family = FAMILY_V4;
	}

	if (!is_of_this_cluster(peer))
		client = (struct lb_addr){};
	return record_client(&p, &client);
}
