/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Fields of a plain frame: one without options, extension headers or fragmentation, in
 * which everything has a fixed offset. The caller has checked that the frame holds them.
 */
#pragma once
#include "address.h"
#include "parse.h"

/* Offset of the transport header. */
static __always_inline __u32 plain_l4(const __u8 family)
{
	return ETH_HLEN + (family == FAMILY_V4 ? sizeof(struct iphdr) : sizeof(struct ipv6hdr));
}

static __always_inline const __be32 *plain_daddr(const void *frame, const __u8 family)
{
	return (const __be32 *)(frame + plain_l4(family)) - address_words(family);
}

static __always_inline const __be32 *plain_saddr(const void *frame, const __u8 family)
{
	return plain_daddr(frame, family) - address_words(family);
}

static __always_inline __u8 plain_tcp_flags(const void *frame, const __u8 family)
{
	return *(const __u8 *)(frame + plain_l4(family) + TCP_FLAGS);
}

static __always_inline __u8 plain_protocol(const void *frame, const __u8 family)
{
	if (family == FAMILY_V4)
		return ((const struct iphdr *)(frame + ETH_HLEN))->protocol;
	return ((const struct ipv6hdr *)(frame + ETH_HLEN))->nexthdr;
}

/* Bytes from the network header on, as that header gives them. */
static __always_inline __u32 plain_length(const void *frame, const __u8 family)
{
	if (family == FAMILY_V4)
		return bpf_ntohs(((const struct iphdr *)(frame + ETH_HLEN))->tot_len);
	return bpf_ntohs(((const struct ipv6hdr *)(frame + ETH_HLEN))->payload_len) + sizeof(struct ipv6hdr);
}

/* Whether a frame with TCP or UDP is plain, and may make another hop. */
static __always_inline bool is_plain(const void *frame, const __u8 family)
{
	const struct ipv6hdr *ip6 = frame + ETH_HLEN;
	const struct iphdr *ip4 = frame + ETH_HLEN;
	__u8 first = *(const __u8 *)ip4;

	if (family == FAMILY_V4)
		return first == 0x45 && !(ip4->frag_off & bpf_htons(0x3fff)) && ip4->ttl > 1;
	return first >> 4 == 6 && ip6->hop_limit > 1;
}

/* Fills in the fields of p that an event reports of a TCP segment. */
static __always_inline void parse_plain_tcp(struct packet *p, const void *frame, const __u8 family)
{
	const __be16 *port = frame + plain_l4(family);

	for (int i = 0; i < address_words(family); i++) {
		p->saddr[i] = plain_saddr(frame, family)[i];
		p->daddr[i] = plain_daddr(frame, family)[i];
	}
	p->family = family;
	p->length = plain_length(frame, family);
	p->protocol = IPPROTO_TCP;
	p->sport = port[0];
	p->dport = port[1];
	p->tcp_flags = plain_tcp_flags(frame, family);
}
