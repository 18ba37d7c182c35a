/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* In chained mode an audited pod keeps all the traffic that it had without Weir. */
#pragma once
#include "endpoint.h"

#define CONFIG_UNGUARDED   (1u << 8)  /* the endpoint's enforcement is off; of NODE_CONFIG: the emergency switch is on */
#define CONFIG_BALANCED    (1u << 9)  /* Weir chooses backends in audit too: for the endpoint, or of NODE_CONFIG for all */
#define CONFIG_LEAVING     (1u << 10) /* only of NODE_CONFIG: Weir is being removed, and translates no new flow */
#define CONFIG_AUDIT_PROXY (1u << 11) /* only of NODE_CONFIG: the L7 rules of audited pods use the proxy */
#define CONFIG_ANTI_SPOOF  (1u << 12) /* only of NODE_CONFIG: some pod is enforced, so no pod may pose as another, or as a node */

/* In tc_index, beside the sender's id: the packet opens a flow that enforcement would translate. */
#define INDEX_PRESUMED 0x8000
#define sender_of(skb) ((skb)->tc_index & ~INDEX_PRESUMED)

/* Whether kube-proxy chooses the backends of the endpoint's new flows, so that no packet of them changes here. */
OUT_OF_LINE int is_passive(__u32 endpoint)
{
	if (has_flag(NODE_CONFIG, CONFIG_LEAVING))
		return true;
	return has_flag(endpoint, CONFIG_AUDIT) && !has_flag(endpoint, CONFIG_BALANCED) &&
	       !has_flag(NODE_CONFIG, CONFIG_BALANCED | CONFIG_AUDIT_PROXY);
}

#ifdef ENABLE_L7
/* Whether an L7 rule of the endpoint redirects the flow. In audit, a flow enters the proxy only at
 * its beginning, and only while a proxy listens. */
static __always_inline bool wants_proxy(const struct packet *p, __u32 endpoint)
{
	struct bpf_sock *listener;
	__u32 slot;

	if (!has_flag(endpoint, CONFIG_AUDIT))
		return true;
	if (!has_flag(NODE_CONFIG, CONFIG_AUDIT_PROXY) || (p->presumed & EVENT_PRESUMED))
		return false;
	if (p->leg != LEG_DIRECT)
		return true;
	if (p->reply || (p->protocol == IPPROTO_TCP && !is_syn(p->tcp_flags)))
		return false;
	slot = (p->protocol == IPPROTO_UDP) << 1 | (p->family == FAMILY_V6); /* as in find_listener */
	listener = bpf_map_lookup_elem(&weir_listeners, &slot);
	if (!listener)
		return false;
	bpf_sk_release(listener);
	return true;
}
#endif
