/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* While a rule of the node's firewall could drop them, the packets between local pods pass the stack.
 *
 * Such a packet meets two hooks. The sender's judges both ends and chooses the backend, as always. It then
 * leaves a note in tc_index, which survives the stack, so that the receiver's hook finds the same flow and
 * does not count the packet again. Only the receiver's hook translates a reply, or leads to the proxy.
 * So netfilter sees both directions between the client and the backend.
 */
#pragma once
#include "config.h"
#include "judgement.h"

/* In tc_index, beside the packet's LB_REQUEST. */
#define INDEX_JUDGED 0x100
#define INDEX_FROM_PROXY 0x200

static __always_inline bool is_filtered(void)
{
	return !IS_CHAINED && has_flag(NODE_CONFIG, CONFIG_FILTERED);
}

/* Sets p->stack if the packet is for a local pod and must pass the stack. e is the entry of its flow, or NULL.
 * That gets the flag from either direction, because the fast path would keep to the former way. */
OUT_OF_LINE int filter_local(struct packet *p, struct ct_entry *e, const struct judgement *j)
{
	if (!p || !j || !j->responder.endpoint || !is_filtered())
		return 0;
	p->stack = CT_STACK;
	if (e)
		__sync_fetch_and_or(&e->flags, CT_STACK);
	return 0;
}

/* The kernel copies tc_classid to tc_index for a packet that passes. So each program in front of the
 * stack clears both, or a pod could forge the note. */
static __always_inline void clear_note(struct __sk_buff *skb)
{
	skb->tc_index = 0;
	skb->tc_classid = 0;
}

static __always_inline void note_judged(struct __sk_buff *skb, const struct packet *p)
{
	__u32 note = INDEX_JUDGED | (p->lb & LB_REQUEST);

#ifdef ENABLE_L7
	note |= (p->l7 & L7_FROM_PROXY) * (INDEX_FROM_PROXY / L7_FROM_PROXY);
#endif
	skb->tc_classid = note;
}

/* Whether a fragment is a local pod's that netfilter has cut anew. Such a piece does not know its device. */
static __always_inline bool is_judged_piece(const struct __sk_buff *skb, const struct packet *p)
{
	return !IS_CHAINED && p->fragment && !skb->ingress_ifindex && (skb->tc_index & INDEX_JUDGED);
}

/* Makes the packet of a local pod look on the receiver's hook as it did on the first one. */
static __always_inline void follow_note(const struct __sk_buff *skb, struct packet *p)
{
	const __u32 note = skb->tc_index;

	p->counted = note / INDEX_JUDGED & 1;
	p->lb = note & LB_REQUEST;
#ifdef ENABLE_L7
	p->l7 = (note & INDEX_FROM_PROXY) / (INDEX_FROM_PROXY / L7_FROM_PROXY);
#endif
}
