/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The one way in which a body drops a packet: counted, told, refused. */
#pragma once
#include <linux/pkt_cls.h>
#include "config.h"
#include "identity.h"
#include "notify.h"

static __always_inline int drop(struct __sk_buff *skb, struct packet *p, __u8 reason)
{
	if (!p->length && skb->len >= ETH_HLEN)
		p->length = skb->len - ETH_HLEN;
	count(reason, p->direction & 1, p->length);
	if (p->family && !p->identified)
		identify(p);
	if (!p->untold)
		notify(skb, p, EVENT_DROP, reason);
#ifdef DEBUG
	{
		char format[] = "weir: endpoint %d drops, reason %d, rule %d\n";

		bpf_trace_printk(format, sizeof(format), p->endpoint, reason, p->rule);
	}
#endif
	return TC_ACT_SHOT;
}

/* What every body ends with: every packet is counted once. */
static __always_inline int finish(struct __sk_buff *skb, struct packet *p, int ret)
{
	if (unlikely(ret < 0))
		return drop(skb, p, -ret);
	count(0, p->hook, p->length);
	return ret;
}
