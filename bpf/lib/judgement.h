/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Judges a flow by the policies of both its ends, and reports the verdicts. */
#pragma once
#include "endpoint.h"
#include "notify.h"
#include "policy.h"
#ifdef ENABLE_L7
#include "names.h"
#endif

/* What a judgement is about, and what it decided. known: rules of the entry, if there
 * is one. */
struct judgement {
	struct side initiator;
	struct side responder;
	__u32 now;
	bool side; /* of the key: the initiator of a new flow */
	bool known;
	bool egress_stale;
	bool ingress_stale;
	__u32 egress_rule;
	__u32 ingress_rule;
};

/* Acts on the result of judge_direction. A packet that may pass is told of, unless the flow is
 * known and its rule the same as before, or the endpoint is quiet and allows it.
 * Returns 0 or the drop reason. */
static __always_inline int conclude(struct __sk_buff *skb, struct packet *p, const struct side *side, int reason, bool known,
				    __u32 known_rule)
{
	__u32 type = EVENT_VERDICT, told = 0;

	if (reason) {
#ifdef CHAINED
		if (!(side->settings & CONFIG_AUDIT))
#else
		/* Audit never lets a packet through for which no rule was found. */
		if (!p->rule || !(side->settings & CONFIG_AUDIT))
#endif
			return reason;
		type = EVENT_AUDIT;
		told = reason;
	}
	if (is_repeated(p))
		return 0;
	if ((!known || p->rule != known_rule) && (reason || !(side->settings & CONFIG_QUIET)))
		notify(skb, p, type, told);
	return 0;
}

static __always_inline int judge_side(struct __sk_buff *skb, struct packet *p, const struct side *side, __u32 direction,
				      bool known, __u32 known_rule)
{
	return conclude(skb, p, side, judge_direction(p, side->word, side->endpoint, direction), known, known_rule);
}

/* The first step of a judgement: identifies both ends, and asks the initiator's policy if that is
 * local and stale. Returns 0 or the drop reason. */
OUT_OF_LINE int ask_egress(struct packet *p, struct judgement *j)
{
	if (!p || !j)
		return DROP_POLICY;
	/* Revisions were read by the caller; addresses are looked up after that. */
	identify(p);
	if (!j->initiator.endpoint)
		j->egress_stale = false;
#ifdef ENABLE_L7
	if (p->leg == LEG_CLIENT) /* its row needs the sets of both ends */
		j->ingress_stale = true;
	if (j->initiator.endpoint) {
		j->egress_stale |= p->leg == LEG_CLIENT || p->named; /* the names may be those of a called address */
		name_responder(p, &j->initiator);
	}
#endif
	return j->egress_stale ? judge_direction(p, j->initiator.word, j->initiator.endpoint, DIR_EGRESS) : 0;
}

/* judge_side for the responder. Its event has the responder's own identities, even if egress was judged
 * by those of a called address; p keeps the latter. */
static __always_inline int judge_ingress(struct __sk_buff *skb, struct packet *p, const struct judgement *j, bool known)
{
	__u32 judged = p->reply ? p->src_identity : p->dst_identity;
	int reason;

	if ((p->lb & (LB_REQUEST | LB_RECORDED)) && !j->egress_stale)
		identify(p);
	reason = judge_side(skb, p, &j->responder, DIR_INGRESS, known, j->ingress_rule);
	if (!reason)
		*(p->reply ? &p->src_identity : &p->dst_identity) = judged;
	return reason;
}

/* The last step: acts on the result of ask_egress, and judges ingress by the responder's policy, if that is
 * local and stale. Every direction of a new flow gives an event of its own; the first one that is denied
 * gives a drop event, for which p is left as that judgement found it. A known flow is told of only if its
 * rule changed. Returns 0 or a negative drop reason. */
OUT_OF_LINE int judge_rest(struct __sk_buff *skb, struct packet *p, struct judgement *j, int denied)
{
	__u32 rule, revision;
	int reason;

	if (!p || !j)
		return -DROP_POLICY;
	rule = p->rule;
	revision = p->revision;
	if (j->egress_stale) {
		denied = conclude(skb, p, &j->initiator, denied, j->known, j->egress_rule);
		j->egress_rule = rule;
		if (denied && j->known)
			return -denied;
	}
	if (j->responder.endpoint && j->ingress_stale) {
		reason = judge_ingress(skb, p, j, !denied && j->known);
		if (reason && !denied)
			return -reason;
		if (reason)
			notify(skb, p, EVENT_VERDICT, reason);
		j->ingress_rule = p->rule;
	}
	if (denied) {
		p->direction = DIR_EGRESS;
		p->endpoint = j->initiator.endpoint;
		p->rule = rule;
		p->revision = revision;
	}
	return -denied;
}
