/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Whether a packet may pass: the one question that every program asks that delivers
 * to a pod or takes from one.
 */
#pragma once
#include "conntrack.h"
#include "related.h"
#ifdef ENABLE_L7
#include "proxy.h"
#endif

/* The ends of the packet that an ICMP error quotes: its receiver sent it. Who sent
 * the error need not be the other one. */
static __always_inline int turn_sides(const struct packet *p, const __u8 family, struct judgement *j)
{
	struct endpoint_info *other = lookup_endpoint(p->daddr, family);

	j->initiator = j->responder;
	j->responder = (struct side){};
	if (other && !read_side(&j->responder, other->id))
		return -DROP_NO_CONFIG;
	return 0;
}

/* Policy for everything. An ICMP error passes with the flow that it is about. j has the
 * packet's ends, key and e are from find_packet. */
static __always_inline int admit(struct __sk_buff *skb, struct packet *p, const __u8 family, union ct_key *key,
				 struct ct_entry *e, struct judgement *j)
{
	int err;

	if (unlikely(is_error(p, family))) {
		err = family == FAMILY_V4 ? check_error4(skb, p) : check_error6(skb, p);
#ifdef ENABLE_L7
		if (err == -DROP_ICMP_UNRELATED)
			return find_error_leg(skb, p, key);
#endif
		if (err != ERROR_JUDGE)
			return err;
		err = turn_sides(p, family, j);
		if (err)
			return err;
		e = find_packet(p, family, key, j);
	}
	err = track(skb, p, family, key, e, j);
	if (unlikely(p->quoted) && !err)
		p->hook = !p->hook;
	return err;
}
