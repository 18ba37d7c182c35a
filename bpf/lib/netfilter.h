/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Reads a packet on a hook of netfilter. There it begins at its network header, and programs
 * have neither direct access to it nor the helpers of tc.
 */
#pragma once
#include "address.h"
#include "parse.h"

#define NF_DROP 0
#define NF_ACCEPT 1
#define NFPROTO_IPV4 2
#define LOOPBACK_IFINDEX 1
#define TCP_STATE_CLOSE 7
#define TCP_STATE_LISTEN 10

/* The fields of the kernel's structs that are read; the loader finds their offsets. */
#pragma clang attribute push(__attribute__((preserve_access_index)), apply_to = record)
struct net_device {
	int ifindex;
	char name[16];
};
struct sock_common {
	volatile unsigned char skc_state;
};
struct sock {
	struct sock_common __sk_common;
};
struct sk_buff {
	struct sock *sk;
	unsigned int len;
	int skb_iif;
	__u32 mark;
};
struct nf_hook_state {
	__u8 pf;
	struct net_device *in;
	struct net_device *out;
};
struct bpf_nf_ctx {
	const struct nf_hook_state *state;
	struct sk_buff *skb;
};
#pragma clang attribute pop

extern int bpf_dynptr_from_skb(struct sk_buff *skb, __u64 flags, struct bpf_dynptr *ptr) __ksym;

/* Whether a connected socket of the node sent the segment, or will get it. For the latter the
 * kernel must have looked the socket up early (net.ipv4.tcp_early_demux). */
static __always_inline bool has_connection(const struct sk_buff *skb)
{
	const struct sock *sk = skb->sk;
	__u8 state = sk ? sk->__sk_common.skc_state : TCP_STATE_CLOSE;

	return state != TCP_STATE_CLOSE && state != TCP_STATE_LISTEN;
}

static __always_inline int read_ipv4(struct bpf_dynptr *bytes, struct packet *p)
{
	struct iphdr ip;

	if (bpf_dynptr_read(&ip, sizeof(ip), bytes, 0, 0))
		return -DROP_INVALID_PACKET;
	p->family = FAMILY_V4;
	p->saddr[0] = ip.saddr;
	p->daddr[0] = ip.daddr;
	p->protocol = ip.protocol;
	p->ttl = ip.ttl;
	p->l4 = ip.ihl << 2;
	if (ip.frag_off & bpf_htons(0x1fff))
		p->fragment = FRAGMENT_LATER;
	return 0;
}

static __always_inline int read_ipv6(struct bpf_dynptr *bytes, struct packet *p)
{
	struct ipv6hdr ip;
	__u8 h[4];

	if (bpf_dynptr_read(&ip, sizeof(ip), bytes, 0, 0))
		return -DROP_INVALID_PACKET;
	p->family = FAMILY_V6;
	copy_address(p->saddr, ip.saddr.in6_u.u6_addr32);
	copy_address(p->daddr, ip.daddr.in6_u.u6_addr32);
	p->protocol = ip.nexthdr;
	p->ttl = ip.hop_limit;
	p->l4 = sizeof(ip);
	for (int i = 0; i < MAX_EXTENSIONS && is_extension(p->protocol); i++) {
		barrier(); /* the verifier then forgets the offset, and has only one state for each round */
		if (bpf_dynptr_read(h, sizeof(h), bytes, p->l4, 0))
			return -DROP_INVALID_EXTHDR;
		if (p->protocol == IPPROTO_FRAGMENT && (h[2] || h[3] & 0xf8)) {
			/* Behind another fragment header it would hide the transport header. */
			if (p->fragment)
				return -DROP_INVALID_EXTHDR;
			p->fragment = FRAGMENT_LATER;
			return 0;
		}
		if (p->protocol == IPPROTO_FRAGMENT) {
			p->fragment = FRAGMENT_FIRST;
			p->l4 += 8;
		} else {
			p->l4 += p->protocol == IPPROTO_AH ? (h[1] + 2) << 2 : (h[1] + 1) << 3;
		}
		p->protocol = h[0];
	}
	return is_extension(p->protocol) ? -DROP_INVALID_EXTHDR : 0;
}

/* Fills in addresses, protocol, ports and flags. Returns 0 or a negative drop reason. */
OUT_OF_LINE int read_packet(struct bpf_nf_ctx *ctx, struct packet *p)
{
	struct bpf_dynptr bytes;
	__be16 h[4];
	int err;

	if (!p)
		return -DROP_INVALID_PACKET;
	p->length = ctx->skb->len;
	if (bpf_dynptr_from_skb(ctx->skb, 0, &bytes))
		return -DROP_INVALID_PACKET;
	err = ctx->state->pf == NFPROTO_IPV4 ? read_ipv4(&bytes, p) : read_ipv6(&bytes, p);
	if (err || p->fragment == FRAGMENT_LATER)
		return err;
	if (p->protocol != IPPROTO_TCP && p->protocol != IPPROTO_UDP && p->protocol != IPPROTO_SCTP && !is_icmp(p->family, p->protocol))
		return 0;
	if (bpf_dynptr_read(h, sizeof(h), &bytes, p->l4, 0))
		return -DROP_INVALID_PACKET;
	if (is_icmp(p->family, p->protocol)) {
		p->icmp_type = h[0] & 0xff; /* the first byte on the wire */
		p->icmp_code = h[0] >> 8;
		p->icmp_id = h[2];
		icmp_ports(p->family, p->icmp_type, p->icmp_id, &p->sport, &p->dport);
		return 0;
	}
	p->sport = h[0];
	p->dport = h[1];
	if (p->protocol == IPPROTO_TCP && bpf_dynptr_read(&p->tcp_flags, 1, &bytes, p->l4 + TCP_FLAGS, 0))
		return -DROP_INVALID_PACKET;
	return 0;
}
