/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* What a program knows of the packet at hand. */
#pragma once
#include "types.h"

enum fragment { WHOLE = 0, FRAGMENT_FIRST = 1, FRAGMENT_LATER = 2 };

/* The packet at hand, and what is known of it so far. Kept in one struct since
 * events report all of it. */
struct packet {
	__be32 saddr[4]; /* IPv4 in the first word, the others 0 */
	__be32 daddr[4];
	__u32 length; /* from the network header on */
	__u32 l4;     /* offset of the transport header in the frame */
	__be32 frag_id;
	__be16 sport; /* as in a conntrack key */
	__be16 dport;
	__be16 icmp_id;
	__u8 icmp_type;
	__u8 icmp_code;
	__u8 family; /* 0 until the addresses are read */
	__u8 protocol;
	__u8 tcp_flags;
	__u8 ttl;
	__u8 fragment; /* enum fragment */

	__u8 hook;    /* enum direction, seen from the endpoint: who sent the packet here */
	__u16 owner;  /* endpoint whose program runs */
	__u32 owner_identity;

	__u8 identified; /* the four identities are filled in; it may have IDENTIFIED_CLIENT */
	__u8 reply;      /* the packet goes from the responder to the initiator */
	__u8 stack;      /* CT_STACK if it passes the node's stack, else 0 */
	__u8 lb;         /* LB_* */
	__u32 src_identity;
	__u32 dst_identity;
	__u32 src_prefix_identity;
	__u32 dst_prefix_identity;
	__u8 origin; /* enum origin, of the end that is not the owner */
	__u8 quoted; /* not the packet at hand but the one that it quotes, an ICMP error */

	__u8 untold : 1;  /* its drop is only counted */
	__u8 counted : 1; /* the sender's hook has counted it in its flow */
	__u8 direction; /* of the decision */
	__u16 endpoint; /* that decided */
#ifdef ENABLE_L7
	__u8 leg;         /* enum leg */
	__u8 l7;          /* L7_* */
	__u16 sets[2][2]; /* by direction; 0: no redirect */
	__u32 named;      /* as in the conntrack entry */
#endif
#ifdef CHAINED
	__u8 presumed;   /* the flags EVENT_* of a flow that kube-proxy translates, or 0 */
	__u8 exempt;     /* 1: a new flow gets CT_EXEMPT */
#endif
	__u32 rule;
	__u32 revision;
} __attribute__((aligned(8))); /* for has_address */

#define IDENTIFIED_CLIENT 2 /* those of a forwarded client are the identities of its own address */

#define L7_FROM_PROXY (1u << 0) /* the proxy sent it */
#define L7_STALE      (1u << 1) /* its flow must be judged again, whatever its revisions are */
#define L7_LATE       (1u << 2) /* its connection began direct and now needs the proxy */
#define L7_TRIAL      (1u << 3) /* the judgement is only a question */

/* Whether another judgement of the same flow is the one that is counted and reported. */
#ifdef ENABLE_L7
#define is_repeated(p) ((p)->leg == LEG_SERVER || ((p)->l7 & L7_TRIAL))
#else
#define is_repeated(p) false
#endif

/* The part of a packet in a flow with a Service; see lb.h. */
#define LB_REQUEST (1u << 0) /* it was sent to a frontend; daddr and dport are the backend's */
#define LB_CHOSEN  (1u << 1) /* the backend was chosen for this packet */
#define LB_REPLY   (1u << 2) /* it goes to the client */
#define LB_HAIRPIN (1u << 3) /* client and backend are the same pod */
/* For its judgement; see called.h. */
#define LB_RECORDED  (1u << 4) /* its flow has CT_SERVICE */
#define LB_REPLACED  (1u << 5) /* it is judged by other ends than its own; see adopted.h */
#define LB_NO_RULE   (1u << 6) /* the last question was denied by the default */
#define LB_AS_CALLED (1u << 7) /* the responder is the address that the client has called */

/* A node sends the clients that it masquerades towards other nodes with at most this TTL; see types.ForwardedTTL. */
#define FORWARDED_TTL 40

/* What a packet's way says of the end whose address it is. */
enum origin {
	ORIGIN_HERE = 0,    /* nothing: the address says who it is */
	ORIGIN_OUTSIDE = 1, /* not made on this node, whose address anybody may write, or get by masquerading */
	ORIGIN_FORGED = 2,  /* nor by the pod whose address it is */
	ORIGIN_FORWARDED = 4, /* a bit beside ORIGIN_OUTSIDE: if the address is any node's, that node has masqueraded a client */
};
