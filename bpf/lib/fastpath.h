/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The fast path, for nearly all packets that a pod sends: plain TCP and UDP on a flow whose
 * verdict is current, and the SYN of a connection that policy allows at the first stage.
 *
 * The fast path drops nothing. Either it does exactly the same as the full path, or it
 * gives up before it has changed anything. TestTheFastPathChangesNoResult
 * compares the two. Flows with a proxy take the full path.
 *
 * Between two packets the kernel runs so much other code that ours is cold. Each
 * instruction counts then, and each jump that is taken counts several times. clang does not
 * move rare code out of the way for BPF, so most conditions here just leave the path.
 */
#pragma once
#include "deliver.h"
#include "fastflow.h"
#include "fastlb.h"

static __always_inline bool fast_flow(struct __sk_buff *skb, void *frame, const __u8 family, const __u8 protocol, struct found *f)
{
	union ct_key key;

	if (!fast_lookup(skb, frame, family, protocol, &key, f))
		return false;
	if (protocol != IPPROTO_TCP || likely(!is_syn(plain_tcp_flags(frame, family))))
		return likely(fast_ride(frame, family, protocol, f, plain_daddr(frame, family), 0)) ||
		       fast_service(skb, frame, family, protocol, false, &key, f);
	return fast_open(skb, frame, family, &key, f, NULL) || fast_service(skb, frame, family, protocol, true, &key, f);
}

/* A pass through the tunnel's device would make a round trip 2 % longer. */
static __always_inline int fast_neighbour(struct __sk_buff *skb, const __u8 family)
{
	__u32 tunnel = 0;
	int verdict = deliver_neighbour(skb, family, &tunnel);

	if (tunnel) {
		skb->cb[CB_TUNNEL] = tunnel;
		bpf_tail_call_static(skb, &weir_calls, CALL_TUNNEL);
	}
	return verdict;
}

/* Takes a packet whose source address is the pod's own, and sets the verdict. Returns false
 * if the full path must take it. */
static __always_inline bool fast_path(struct __sk_buff *skb, const __u8 family, int *verdict)
{
	void *frame = frame_start(skb);
	struct found f = {};
	__u8 protocol;

	if (skb->vlan_present || frame + plain_l4(family) > frame_end(skb))
		return false;
	protocol = plain_protocol(frame, family);
	if (likely(protocol == IPPROTO_TCP)) {
		if (!fast_flow(skb, frame, family, IPPROTO_TCP, &f))
			return false;
	} else if (opaque(protocol) != IPPROTO_UDP || !fast_flow(skb, frame, family, IPPROTO_UDP, &f)) {
		return false;
	}
	count(0, DIR_EGRESS, plain_length(frame, family));
	if (f.to)
		*verdict = hop_to(skb, frame, family, f.to);
	else
		*verdict = f.stack ? deliver_node(skb) : fast_neighbour(skb, family);
	return true;
}
