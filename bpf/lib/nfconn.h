/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Netfilter's own entry of a connection.
 *
 * The kernel calls these functions unstable, and has them only while nf_conntrack is loaded. So only
 * optional programs include this file: if the kernel refuses these, all others still run.
 */
#pragma once
#include "rewrite.h"

/* The fields of the kernel's structs that are read; the loader finds their offsets. */
#pragma clang attribute push(__attribute__((preserve_access_index)), apply_to = record)
union nf_inet_addr {
	__be32 all[4];
};
union nf_conntrack_man_proto {
	__be16 all;
};
struct nf_conntrack_man {
	union nf_inet_addr u3;
	union nf_conntrack_man_proto u;
};
struct nf_conntrack_tuple {
	struct nf_conntrack_man src;
	struct {
		union nf_inet_addr u3;
		union {
			__be16 all;
		} u;
	} dst;
};
struct nf_conntrack_tuple_hash {
	struct nf_conntrack_tuple tuple;
};
struct ip_ct_tcp {
	__u8 state;
};
struct nf_ct_udp {
	unsigned long stream_ts; /* in jiffies; an answered flow that outlasts it is assured */
};
union nf_conntrack_proto {
	struct nf_ct_udp udp;
	struct ip_ct_tcp tcp;
};
struct nf_conn {
	__u32 timeout; /* in jiffies */
	struct nf_conntrack_tuple_hash tuplehash[2]; /* of the original direction, and of the replies */
	unsigned long status;
	__u32 mark;
	union nf_conntrack_proto proto;
};
#pragma clang attribute pop

struct bpf_ct_opts {
	__s32 netns_id;
	__s32 error;
	__u8 l4proto;
	__u8 dir;
	__u8 reserved[2];
};

extern struct nf_conn *bpf_skb_ct_lookup(struct __sk_buff *skb, struct bpf_sock_tuple *tuple, __u32 tuple_size,
					 struct bpf_ct_opts *options, __u32 options_size) __ksym;
extern int bpf_ct_change_timeout(struct nf_conn *ct, __u32 milliseconds) __ksym;
extern int bpf_ct_change_status(struct nf_conn *ct, __u32 status) __ksym;
extern void bpf_ct_release(struct nf_conn *ct) __ksym;

/* Bits of the status, from linux/netfilter/nf_conntrack_common.h. */
#define IPS_SEEN_REPLY    (1 << 1)
#define IPS_ASSURED       (1 << 2)
#define IPS_SRC_NAT       (1 << 4)
#define IPS_DST_NAT       (1 << 5)
#define IPS_SEQ_ADJUST    (1 << 6)
#define IPS_DYING         (1 << 9)
#define IPS_FIXED_TIMEOUT (1 << 10)
#define IPS_HELPER        (1 << 13)
#define IPS_OFFLOAD       (1 << 14)
#define IPS_SPECIAL       (IPS_SEQ_ADJUST | IPS_DYING | IPS_FIXED_TIMEOUT | IPS_HELPER | IPS_OFFLOAD) /* netfilter must see each packet */

/* As in pkg/datapath/ruleset: the mark of a connection of which a reply has passed the firewall. The status
 * cannot tell, because conntrack also counts the replies that are dropped after it. */
#define CONNMARK_ACCEPTED 0x0f000000

#define TCP_CONNTRACK_ESTABLISHED 3
#define RESET_TIMEOUT 10000 /* milliseconds; netfilter's default for a connection that was reset */

/* The entry of a plain frame, which the caller must release; NULL: there is none. */
static __always_inline struct nf_conn *find_nfconn(struct __sk_buff *skb, const void *frame, const __u8 family, const __u8 protocol, bool *reply)
{
	struct bpf_ct_opts options = { .netns_id = BPF_F_CURRENT_NETNS, .l4proto = protocol };
	const int words = 2 * address_words(family) + 1; /* both addresses and the ports, as in the frame */
	struct bpf_sock_tuple tuple;
	struct nf_conn *ct;

	for (int i = 0; i < words; i++)
		((word32 *)&tuple)[i] = plain_saddr(frame, family)[i];
	ct = bpf_skb_ct_lookup(skb, &tuple, 4 * words, &options, sizeof(options));
	*reply = options.dir;
	return ct;
}

/* The pod's program must see DNS answers (dnswatch.h), and netfilter forgets a query sooner than a stream. */
static __always_inline bool is_dns(const void *frame, const __u8 family)
{
	const __be16 *port = frame + plain_l4(family);

	return port[END_SOURCE] == bpf_htons(DNS_PORT) || port[END_DESTINATION] == bpf_htons(DNS_PORT);
}

/* Whether a connection is accepted, and netfilter need not see its packets. Any other mark may select a
 * route or a class of traffic. */
static __always_inline bool is_ordinary(const struct nf_conn *ct, const __u8 protocol)
{
	if ((ct->status & IPS_SPECIAL) || !bpf_core_field_exists(ct->mark) || ct->mark != CONNMARK_ACCEPTED)
		return false;
	return protocol != IPPROTO_TCP || ct->proto.tcp.state == TCP_CONNTRACK_ESTABLISHED;
}

static __always_inline void turn_round(const struct nf_conntrack_tuple *tuple, const __u8 family, struct lb_addr *src, struct lb_addr *dst)
{
	for (int i = 0; i < address_words(family); i++) {
		src->addr[i] = tuple->dst.u3.all[i];
		dst->addr[i] = tuple->src.u3.all[i];
	}
	src->port = tuple->dst.u.all;
	dst->port = tuple->src.u.all;
}

static __always_inline bool has_plain_end(const void *frame, const __u8 family, const enum end end, const struct lb_addr *is)
{
	return same_address(plain_saddr(frame, family) + end * address_words(family), is->addr, family) &&
	       ((const __be16 *)(frame + plain_l4(family)))[end] == is->port;
}

/* Sets the ends with which netfilter would send a frame on: those of the other direction, turned round.
 * Returns false if IPVS has chosen the server, because it must see the packets to keep its own entry. */
static __always_inline bool translated_ends(const struct nf_conn *ct, bool reply, const void *frame, const __u8 family,
					    struct lb_addr *src, struct lb_addr *dst)
{
	if (reply) {
		turn_round(&ct->tuplehash[0].tuple, family, src, dst);
		return (ct->status & IPS_DST_NAT) || has_plain_end(frame, family, END_SOURCE, src);
	}
	turn_round(&ct->tuplehash[1].tuple, family, src, dst);
	return (ct->status & IPS_DST_NAT) || has_plain_end(frame, family, END_DESTINATION, dst);
}

/* Does for an entry what the frame would have done on the stack. */
static __always_inline void renew_nfconn(struct nf_conn *ct, const void *frame, const __u8 family, const __u8 protocol,
					 const struct exit_config *config)
{
	const __u32 status = ct->status;

	if (protocol != IPPROTO_TCP)
		bpf_ct_change_timeout(ct, config->udp_timeout);
	else
		bpf_ct_change_timeout(ct, plain_tcp_flags(frame, family) & TCP_RST ? RESET_TIMEOUT : config->tcp_timeout);
	if (unlikely(!(status & IPS_ASSURED))) /* a full table would give it up */
		bpf_ct_change_status(ct, status | IPS_ASSURED);
}

/* For a SYN. After a reset that took the shortcut, the entry is still called established, so the firewall
 * would not judge the new connection. Only its short time tells it from a live one. */
static __always_inline void forget_if_reset(struct nf_conn *ct, const struct exit_config *config)
{
	const __u32 before = ct->timeout;

	bpf_ct_change_timeout(ct, RESET_TIMEOUT);
	bpf_ct_change_timeout(ct, (__s32)(before - ct->timeout) <= 0 ? 0 : config->tcp_timeout);
}
