/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Counters and events. An event never wakes the reader up: it polls, and all
 * producers of a ring must use the same discipline. */
#pragma once
#include "clock.h"
#include "maps.h"
#include "parse.h"

static __always_inline struct metrics_entry *find_counter(__u32 reason, __u32 direction)
{
	__u32 index = reason << 1 | direction;

	return bpf_map_lookup_elem(&weir_metrics, &index);
}

static __always_inline void count_in(struct metrics_entry *counter, __u32 bytes)
{
	counter->packets++;
	counter->bytes += bytes;
}

static __always_inline void count(__u32 reason, __u32 direction, __u32 bytes)
{
	struct metrics_entry *counter = find_counter(reason, direction);

	if (counter)
		count_in(counter, bytes);
}

/* Returns 1 or 0 without a branch, which would double the verifier's paths. */
static __always_inline __u8 is_equal(__u32 a, __u32 b)
{
	return opaque((__u64)(a ^ b) - 1) >> 63;
}

/* A decision is told in the orientation of the flow that it is about, so that
 * the endpoint of an egress decision is always the source. All other events
 * tell the packet as it is. */
static __always_inline void fill_event(struct event *e, struct __sk_buff *skb, const struct packet *p, __u8 type,
				       __u8 reason, bool turned)
{
	const __be32 *saddr = turned ? p->daddr : p->saddr, *daddr = turned ? p->saddr : p->daddr;

	e->timestamp = bpf_ktime_get_boot_ns();
	e->type = type;
	e->reason = reason;
	e->direction = p->direction;
	e->family = p->family;
	e->endpoint = p->endpoint;
	e->protocol = p->protocol;
	e->tcp_flags = p->tcp_flags;
	if (is_icmp(p->family, p->protocol)) {
		e->sport = p->icmp_id;
		e->dport = bpf_htons(p->icmp_type << 8 | p->icmp_code);
	} else {
		e->sport = turned ? p->dport : p->sport;
		e->dport = turned ? p->sport : p->dport;
	}
	e->length = p->length;
	e->src_identity = turned ? p->dst_identity : p->src_identity;
	e->dst_identity = turned ? p->src_identity : p->dst_identity;
	e->src_prefix_identity = turned ? p->dst_prefix_identity : p->src_prefix_identity;
	e->dst_prefix_identity = turned ? p->src_prefix_identity : p->dst_prefix_identity;
	e->rule = p->rule;
	e->revision = p->revision;
	e->ifindex = skb->ifindex;
	e->version = EVENT_VERSION;
	e->flags = (p->lb & LB_REQUEST) * (EVENT_SERVICE / LB_REQUEST);
#ifdef CHAINED
	e->flags |= p->presumed;
#else
	e->flags |= opaque(p->lb / LB_REPLACED & 1) * (EVENT_SERVICE | EVENT_PRESUMED);
#endif
	e->flags &= opaque(p->lb / LB_AS_CALLED) - 1; /* its destination is no backend */
	e->flags |= (p->reply & is_equal(type, EVENT_DROP)) * EVENT_REPLY;
	e->flags |= is_equal(p->protocol | (p->tcp_flags & TCP_SYN) << 8, IPPROTO_TCP) * EVENT_MIDSTREAM;
	e->l7 = 0;
#ifdef ENABLE_L7
	if (!reason)
		e->l7 = p->sets[p->direction & 1][0];
	e->flags |= (1 - is_equal(reason ? p->leg : e->l7, 0)) * EVENT_PROXIED;
	e->flags |= is_equal(p->leg, LEG_SERVER) * EVENT_UPSTREAM;
#endif
	for (int i = 0; i < 4; i++) {
		e->saddr[i] = saddr[i];
		e->daddr[i] = daddr[i];
	}
}

/* What one endpoint may have told of in a window of one second by each CPU:
 * a pod that floods must not fill the ring, or a reader, for all others. What is
 * beyond it is counted. Drops have a share of their own, as anybody outside can cause
 * them. */
#define SHARE_DROPS 2000
#define SHARE_VERDICTS 4000
/* One pod's shares on two CPUs fill the ring before a late reader comes. So both shares
 * shrink to this while the ring is crowded: its last quarter is for the quiet pods. */
#define SHARE_CROWDED 128
#define SHARE_STEP 16 /* events between two checks of the ring */

static __always_inline bool ring_is_crowded(void)
{
	return bpf_ringbuf_query(&weir_events, BPF_RB_AVAIL_DATA) > bpf_ringbuf_query(&weir_events, BPF_RB_RING_SIZE) / 4 * 3;
}

static __always_inline struct event_share *find_share(__u32 owner, bool dropped)
{
	__u32 index = owner << 1 | dropped;

	return bpf_map_lookup_elem(&weir_shares, &index);
}

/* Whether the share has room for one more event, which is then counted in it. */
static __always_inline bool take_share(struct event_share *s, bool dropped, __u32 direction, __u32 window)
{
	if (s->window < window) { /* two readings of the clock may differ for a tick */
		s->window = window;
		s->told = 0;
	}
	if (s->told < (dropped ? SHARE_DROPS : SHARE_VERDICTS) && (s->told % SHARE_STEP || s->told < SHARE_CROWDED || !ring_is_crowded())) {
		s->told++;
		return true;
	}
	s->left_out++;
	count(DROP_EVENT_LEFT_OUT, direction & 1, 0);
	return false;
}

static __always_inline bool has_share(__u32 owner, bool dropped, __u32 direction, __u32 window)
{
	struct event_share *s = find_share(owner, dropped);

	return !s || take_share(s, dropped, direction, window);
}

/* The record is written in the ring, because a program's stack has no room for it. */
static __always_inline void send_event(struct __sk_buff *skb, const struct packet *p, __u8 type, __u8 reason, bool turned)
{
	struct event *e = bpf_ringbuf_reserve(&weir_events, sizeof(*e), 0);

	if (!e) {
		count(DROP_EVENT_LOST, p->direction & 1, 0);
		return;
	}
	fill_event(e, skb, p, type, reason, turned);
	bpf_ringbuf_submit(e, BPF_RB_NO_WAKEUP);
}

OUT_OF_LINE int may_tell(const struct packet *p, __u32 type)
{
	return p && has_share(p->owner, type == EVENT_DROP, p->direction, now_seconds());
}

OUT_OF_LINE int tell(struct __sk_buff *skb, const struct packet *p, __u32 type, __u32 reason)
{
	if (!p)
		return 0;
	if (p->reply && (type != EVENT_DROP || reason == DROP_POLICY || reason == DROP_POLICY_DENY))
		send_event(skb, p, type, reason, true);
	else
		send_event(skb, p, type, reason, false);
	return 0;
}

/* Tells of the decision that stands in p, if its endpoint has not told of too many. */
static __always_inline void notify(struct __sk_buff *skb, const struct packet *p, __u32 type, __u32 reason)
{
	if (may_tell(p, type))
		tell(skb, p, type, reason);
}
