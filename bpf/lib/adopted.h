/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Chained mode: flows that are older than the programs.
 *
 * The agent writes their entries, with no time of opening. If kube-proxy translates such a flow, its
 * packets still show the frontend, or a masqueraded client. The agent then also records the real
 * ends, by which policy judges the flow. Only weir_backups has these records; see
 * internal/chained/svcflows.
 */
#pragma once
#include "flows.h"
#include "judgement.h"

OUT_OF_LINE int stops_hairpin(const struct packet *p, __u32 slot, __u32 direction);

static __always_inline void set_ends(struct packet *p, const struct lb_addr *source, const struct lb_addr *destination)
{
	copy_address(p->saddr, source->addr);
	copy_address(p->daddr, destination->addr);
	p->sport = source->port;
	p->dport = destination->port;
}

/* Puts the real ends of a flow into p, or else those of its key. side is that of the packet's source
 * in the key. Returns false, and leaves p, if there are no real ends. */
OUT_OF_LINE int show_ends(struct packet *p, const union ct_key *key, __u32 side, __u32 real)
{
	struct lb_flow_key seen = { .kind = LB_ADOPTED };
	const struct lb_flow_key *ends;

	if (!p || !key)
		return false;
	key_end(&seen.client, key, p->family, side ^ p->reply);
	key_end(&seen.peer, key, p->family, side ^ p->reply ^ 1);
	if (real) {
		ends = find_backup(&seen, 0);
		if (!ends)
			return false;
		seen = *ends;
	}
	if (p->reply)
		set_ends(p, &seen.peer, &seen.client);
	else
		set_ends(p, &seen.client, &seen.peer);
	return true;
}

/* Whether a pod reaches itself, and may do so; see hairpin.h. */
OUT_OF_LINE int is_allowed_hairpin(struct packet *p, const struct judgement *j)
{
	__u32 slot;

	if (!p || !j || addresses_differ(p->saddr, p->daddr))
		return false;
	slot = j->initiator.endpoint ? j->initiator.word : j->responder.word;
	identify(p);
	return !stops_hairpin(p, slot, DIR_EGRESS) && !stops_hairpin(p, slot, DIR_INGRESS);
}

/* judge, for a flow that has an entry. */
static __always_inline int judge_real_ends(struct __sk_buff *skb, struct packet *p, const union ct_key *key,
					   const struct ct_entry *e, struct judgement *j)
{
	int err;

	if (e->opened || !show_ends(p, key, j->side, true))
		return judge(skb, p, j);
	err = is_allowed_hairpin(p, j) ? 0 : judge(skb, p, j);
	show_ends(p, key, j->side, false);
	return err;
}

static __always_inline bool is_enforced(const struct side *s)
{
	return s->endpoint && !(s->settings & CONFIG_AUDIT);
}

/* Whether a segment without an entry passes and gets none, because it does not tell who opened its
 * connection. The agent imports that before it enforces either end. */
OUT_OF_LINE int awaits_import(const struct packet *p, const struct judgement *j)
{
	if (!p || !j || p->protocol != IPPROTO_TCP || is_syn(p->tcp_flags) || p->lb)
		return false;
#ifdef ENABLE_L7
	if (p->leg != LEG_DIRECT)
		return false;
#endif
	return !is_enforced(&j->initiator) && !is_enforced(&j->responder);
}
