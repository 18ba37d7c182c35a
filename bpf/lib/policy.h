/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Asks the policy map of an endpoint for one direction of a flow. */
#pragma once
#include "identity.h"
#include "maps.h"
#include "parse.h"
#ifdef CHAINED
#include "audit.h"
#endif

#define POLICY_FULL_PREFIX 64 /* identity 32, direction 8, protocol 8, port 16 */
#define POLICY_CLASS_DEFAULT 0 /* low byte of a precedence: no rule of a user */
#define POLICY_LEVEL_SHIFT 40  /* the bits of an order from here up are tier and priority */
#define POLICY_STAGES 3        /* all tiers; those below Admin; those below Baseline */

/* The port that rules are matched against, in initiator orientation. */
static __always_inline __be16 policy_port(const struct packet *p)
{
	if (is_icmp(p->family, p->protocol))
		return bpf_htons(p->reply ? echo_request(p->family) : p->icmp_type);
	return p->reply ? p->sport : p->dport;
}

/* Looks a peer up by identity, by prefix identity and as anybody. Returns the
 * line of the biggest order, NULL if there is none. */
static __always_inline struct policy_entry *
strongest_entry(void *map, struct policy_key *key, __u32 identity, __u32 prefix_identity)
{
	struct policy_entry *best, *other;

	key->identity = identity;
	best = bpf_map_lookup_elem(map, key);
	if (prefix_identity && prefix_identity != identity) {
		key->identity = prefix_identity;
		other = bpf_map_lookup_elem(map, key);
		if (other && (!best || other->order > best->order))
			best = other;
	}
	if (identity) {
		key->identity = 0;
		other = bpf_map_lookup_elem(map, key);
		if (other && (!best || other->order > best->order))
			best = other;
	}
	return best;
}

static __always_inline void count_judged(struct policy_entry *entry)
{
	__sync_fetch_and_add(&entry->judged, 1);
}

static __always_inline bool is_closed(__u32 identity, __u32 prefix_identity)
{
	return identity == IDENTITY_CLOSED || prefix_identity == IDENTITY_CLOSED;
}

/* The line that allows a TCP connection with a peer at the first stage. NULL means that
 * judge_direction must decide. */
static __always_inline struct policy_entry *allowing_entry(__u32 slot, const __u8 direction, __be16 port, __u32 identity,
							   __u32 prefix_identity)
{
	struct policy_key key = { POLICY_FULL_PREFIX, identity, direction, IPPROTO_TCP, port };
	void *map = bpf_map_lookup_elem(&weir_policy, &slot);
	struct policy_entry *entry;

	if (!map || !slot || is_closed(identity, prefix_identity))
		return NULL;
	entry = strongest_entry(map, &key, identity, prefix_identity);
	return entry && !entry->deny ? entry : NULL; /* a line that passes or redirects has deny set too */
}

/* The L7 set that another line adds to a redirect, or 0. Sets are made for each identity, so
 * the rules for a peer's identity and those for its prefix meet only here. */
static __always_inline __u16 added_set(void *map, struct policy_key *key, __u32 identity, const struct policy_entry *redirect)
{
	const struct policy_entry *other;

	key->identity = identity;
	other = identity ? bpf_map_lookup_elem(map, key) : NULL;
	if (!other || other->l7 == redirect->l7 || (other->order ^ redirect->order) >> POLICY_LEVEL_SHIFT)
		return 0;
	return other->deny ? bpf_ntohs(other->l7) : L7_EVERYTHING;
}

/* Judges one direction. A line that passes (a Pass of an ordered tier) sends the
 * lookup to the stage that holds the tiers below. A closed peer is denied whatever
 * the policy says. Leaves rule, revision, endpoint and direction in p.
 * word is the endpoint's policy word, read before this call and before the
 * identities were looked up. Returns 0 for allow, else the drop reason. */
OUT_OF_LINE int judge_direction(struct packet *p, __u64 word, __u32 endpoint, __u32 direction)
{
	__u32 slot = (__u32)word, identity, prefix_identity, stage = 0;
	struct policy_key key = {};
	struct policy_entry *entry;
	bool peer_is_dst;
	void *map;

	if (!p)
		return DROP_POLICY;
	peer_is_dst = (direction == DIR_EGRESS) != !!p->reply;
	identity = peer_is_dst ? p->dst_identity : p->src_identity;
	prefix_identity = peer_is_dst ? p->dst_prefix_identity : p->src_prefix_identity;
	p->direction = direction;
	p->endpoint = endpoint;
	p->revision = word >> 32;
	p->rule = 0;
	p->lb &= ~LB_NO_RULE;
	if (unlikely(is_closed(identity, prefix_identity)))
		return DROP_PREFIX_CLOSED;
	if (!slot)
		return DROP_POLICY;
	map = bpf_map_lookup_elem(&weir_policy, &slot);
	if (!map)
		return DROP_POLICY;

	key.prefixlen = POLICY_FULL_PREFIX;
	key.protocol = p->protocol;
	key.port = policy_port(p);
	for (int i = 0; i < POLICY_STAGES; i++) {
		key.direction = direction | stage << 1;
		entry = strongest_entry(map, &key, identity, prefix_identity);
		if (!entry)
			return DROP_POLICY;
		if (!is_repeated(p))
			count_judged(entry);
		if (entry->pass) {
			stage = entry->pass;
			continue;
		}
		p->rule = entry->rule;
		if (!entry->deny)
			return 0;
#ifdef ENABLE_L7
		if (entry->l7) {
#ifdef CHAINED
			if (!wants_proxy(p, p->endpoint))
				return 0;
#endif
			p->sets[direction & 1][0] = bpf_ntohs(entry->l7);
			p->sets[direction & 1][1] = added_set(map, &key, identity, entry) ?: added_set(map, &key, prefix_identity, entry);
			return 0;
		}
#endif
		if (((entry->order >> 32) & 0xff) == POLICY_CLASS_DEFAULT)
			p->lb |= LB_NO_RULE;
		if (is_unknown_pod(identity))
			return DROP_IDENTITY_UNKNOWN;
		return p->lb & LB_NO_RULE ? DROP_POLICY : DROP_POLICY_DENY;
	}
	return DROP_POLICY;
}
