/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Only the node's stack applies IPsec policies, so no packet may bypass it while there are any. */
#pragma once
#include "checksum.h"

/* The kernel's fields that lead to the IPsec policies of the namespace. */
struct netns_xfrm___policies {
	unsigned int policy_count[6]; /* in, out, forward; then the same for single sockets */
} __attribute__((preserve_access_index));
struct net___policies {
	struct netns_xfrm___policies xfrm;
} __attribute__((preserve_access_index));
struct net_device___policies {
	struct {
		struct net___policies *net;
	} __attribute__((preserve_access_index)) nd_net;
} __attribute__((preserve_access_index));
struct sk_buff___policies {
	struct net_device___policies *dev;
} __attribute__((preserve_access_index));

/* A policy of any direction counts, so that both directions of a connection take the same way. */
static __always_inline bool has_ipsec(struct __sk_buff *skb)
{
	const struct sk_buff___policies *k;
	const struct net___policies *net;

	if (!bpf_cast_to_kern_ctx)
		return true;
	k = bpf_cast_to_kern_ctx(skb);
	net = k->dev->nd_net.net;
	return bpf_core_field_exists(net->xfrm) && (net->xfrm.policy_count[0] | net->xfrm.policy_count[1] | net->xfrm.policy_count[2]);
}
