/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Limits of bandwidth: a token bucket for each endpoint and direction. */
#pragma once
#include "flows.h"
#include "maps.h"
#include "parse.h"

#define NS_PER_S 1000000000ULL
#define BUCKET_TRIES 8
#define TCP_TIMESTAMPS 12 /* options that almost every segment has */

#define PROBE_BYTES (32 << 10)     /* of both directions; the kubelet reads at most 10 KiB of an answer */
#define OVERDRAFT_BYTES (256 << 10) /* well above the debt of one uncut packet */

/* Bytes of a packet on a wire: one that the kernel has not cut yet counts with the
 * headers of all its segments. */
static __always_inline __u64 wire_bytes(struct __sk_buff *skb, __u32 header)
{
	__u32 segments = skb->gso_segs;

	return skb->len + (segments > 1 ? (__u64)(segments - 1) * header : 0);
}

/* Whether a flow may be a probe of the kubelet: the node itself has opened it, and it is still short. */
static __always_inline bool may_be_probe(const union ct_key *key, __u8 family)
{
	const struct ct_entry *e = find_flow(key, family);

	return e && !e->endpoint[0] && !(e->flags & CT_OUTSIDE) && e->bytes <= PROBE_BYTES;
}

/* Takes a packet from the bucket. All CPUs share the one word that changes: the time
 * at which all that passed is paid for. A packet passes unless that lies ahead, and a
 * bucket that was not used holds burst ns. So a packet longer than the burst passes
 * too, and those behind it wait for its whole length. Returns 0 if it passes, 1 if it
 * does not, and 2 if that is to be told of: once in a second.
 *
 * A probe may overdraw the bucket, because a lost SYN would use up its time limit. It is
 * paid for like any packet, so a proxy in the node's network is no way around the limit. */
OUT_OF_LINE int spend(struct __sk_buff *skb, __u32 index, __u32 header, const union ct_key *key, __u32 family)
{
	struct bandwidth *b = bpf_map_lookup_elem(&weir_bandwidth, &index);
	__u64 rate, cost, next, told, start, now, latest;

	if (!b || !key)
		return 0;
	rate = *(volatile __u64 *)&b->rate;
	if (!rate)
		return 0;
	now = bpf_ktime_get_ns();
	cost = wire_bytes(skb, header) * (8 * NS_PER_S) / rate;
	latest = now;
	if (may_be_probe(key, family))
		latest += OVERDRAFT_BYTES * (8 * NS_PER_S) / rate;
	for (int i = 0; i < BUCKET_TRIES; i++) {
		next = *(volatile __u64 *)&b->next;
		start = now > b->burst && next < now - b->burst ? now - b->burst : next;
		if (start > latest) {
			told = *(volatile __u64 *)&b->told;
			if (now - told < NS_PER_S)
				return 1;
			return __sync_val_compare_and_swap(&b->told, told, now) == told ? 2 : 1;
		}
		if (__sync_val_compare_and_swap(&b->next, next, start + cost) == next)
			return 0;
	}
	__sync_fetch_and_add(&b->next, cost); /* others pay for it */
	return 0;
}

/* Whether the endpoint's limit of the direction lets a packet pass that may. Drops are
 * counted, and few of them told of: they are what a limit is for. */
static __always_inline int within_bandwidth(struct __sk_buff *skb, struct packet *p, const union ct_key *key, __u32 endpoint,
					    const __u32 direction)
{
	__u32 index = endpoint << 1 | direction;
	struct bandwidth *b = bpf_map_lookup_elem(&weir_bandwidth, &index);
	int over;

	if (!b || likely(!b->rate))
		return 0;
	over = spend(skb, index, p->l4 + (p->protocol == IPPROTO_TCP ? TCP_HEADER + TCP_TIMESTAMPS : OTHER_HEADER), key, p->family);
	if (likely(!over))
		return 0;
	p->direction = direction;
	p->endpoint = endpoint;
	p->rule = 0;
	p->untold = over == 1;
	return -DROP_BANDWIDTH;
}
