/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Flows that kube-proxy translates, or in chained mode that are older than the programs.
 *
 * The packets of a translated flow show the frontend, or a masqueraded client. Netfilter chooses
 * after the pod's hook, so policy judges a presumed backend: in chained audit, and for a flow that is
 * older than its exposed frontend. In chained mode, at adoption and before enforcement, the
 * agent writes the entries anew, with no time of opening, and records the real ends, by which policy
 * then judges. Only weir_backups has these records; see pkg/chained/connections.
 */
#pragma once
#include "called.h"

static __always_inline void set_ends(struct packet *p, const struct lb_addr *source, const struct lb_addr *destination)
{
	copy_address(p->saddr, source->addr);
	copy_address(p->daddr, destination->addr);
	p->sport = source->port;
	p->dport = destination->port;
}

OUT_OF_LINE int show_ends(struct packet *p, const struct lb_addr *client, const struct lb_addr *server)
{
	if (!p || !client || !server)
		return 0;
	if (p->reply)
		set_ends(p, server, client);
	else
		set_ends(p, client, server);
	return 0;
}

/* Undoes show_presumed or show_recorded, and returns result. A denied packet keeps its real ends, because its
 * event must name those that a rule has to allow. Only the row of a proxied flow needs the others. */
OUT_OF_LINE int show_key_ends(struct packet *p, const union ct_key *key, const struct judgement *j, int result)
{
	struct lb_flow_key seen = {};

	if (!p || !(p->lb & LB_REPLACED))
		return result;
#ifdef ENABLE_L7
	if (result < 0 && p->leg == LEG_DIRECT)
		return result;
#else
	if (result < 0)
		return result;
#endif

	read_key_ends(&seen, p, key, j);
	show_ends(p, &seen.client, &seen.peer);
	return result;
}

#ifdef CHAINED
#define leaves_cluster_ips(pod) ((pod)->settings & CONFIG_AUDIT)
#else
#define leaves_cluster_ips(pod) false
#endif

enum presumption { NO_FRONTEND, PRESUMED, NO_BACKEND };

/* Puts the backend that the programs would choose into p, if they leave the flow to kube-proxy. */
OUT_OF_LINE int show_presumed(struct packet *p, const union ct_key *key, const struct judgement *j)
{
	struct lb_choice c = {};

	if (!p || !key || !j || !j->initiator.endpoint || j->responder.endpoint)
		return NO_FRONTEND;
	read_key_ends(&c.key, p, key, j);
	if (((p->lb & (LB_REQUEST | LB_RECORDED)) || !find_exposed(&c.key.peer, &c.service)) &&
	    !(leaves_cluster_ips(&j->initiator) && find_listed(&c.key.peer, 0, &c.service)))
		return NO_FRONTEND;
#ifdef CHAINED
	p->presumed = EVENT_SERVICE | EVENT_PRESUMED | (c.service.count > 1 ? EVENT_SEVERAL : 0);
#endif
	if (load_backend(&c, first_choice(&c)))
		return NO_BACKEND;
	p->lb |= LB_REPLACED;
	show_ends(p, &c.key.client, &c.backend);
	return PRESUMED;
}

#ifndef CHAINED
/* judge, by the ends of show_presumed. e is NULL for a new flow. */
static __always_inline int judge_real_ends(struct __sk_buff *skb, struct packet *p, const union ct_key *key,
					   const struct ct_entry *e, struct judgement *j)
{
	show_presumed(p, key, j);
	return show_key_ends(p, key, j, judge(skb, p, key, e, j));
}
#else
OUT_OF_LINE int stops_hairpin(const struct packet *p, __u32 slot, __u32 direction);

/* Whether a pod reaches itself, and may do so; see hairpin.h. */
OUT_OF_LINE int is_allowed_hairpin(struct packet *p, const struct judgement *j)
{
	__u32 slot;

	if (!p || !j || !(p->lb & LB_REPLACED) || addresses_differ(p->saddr, p->daddr))
		return false;
	slot = j->initiator.endpoint ? j->initiator.word : j->responder.word;
	identify(p);
	return !stops_hairpin(p, slot, DIR_EGRESS) && !stops_hairpin(p, slot, DIR_INGRESS);
}

static __always_inline bool is_enforced(const struct side *s)
{
	return s->endpoint && !(s->settings & CONFIG_AUDIT);
}

#define UNJUDGED 1
#define UNSERVED 2

/* Puts the recorded ends of a flow into p. Returns false if it has none. */
OUT_OF_LINE int show_recorded(struct packet *p, const union ct_key *key, const struct judgement *j)
{
	struct lb_flow_key seen = { .kind = LB_ADOPTED };
	const struct lb_flow_key *real;

	read_key_ends(&seen, p, key, j);
	real = find_backup(&seen, 0);
	if (!p || !real)
		return false;
	p->lb |= LB_REPLACED;
	return !show_ends(p, &real->client, &real->peer);
}

/* Puts the recorded ends of a flow into p, or else a presumed backend. Returns 0 if p is to be judged,
 * UNJUDGED, UNSERVED or a negative drop reason. */
static __always_inline int show_real_ends(struct packet *p, const union ct_key *key, const struct ct_entry *e, const struct judgement *j)
{
	int found;

	if (e ? e->flags & CT_EXEMPT : p->exempt)
		return UNJUDGED;
	if (e && !e->opened && show_recorded(p, key, j))
		return 0;
	found = show_presumed(p, key, j);
	if (found == NO_FRONTEND && e && (e->flags & CT_PRESUMED)) /* its backend is unknown, and must not count as the world */
		return is_enforced(&j->initiator) ? -DROP_POLICY : UNJUDGED;
	if (found == NO_BACKEND && !is_enforced(&j->initiator))
		return e ? UNJUDGED : UNSERVED;
	return 0;
}

/* judge, by the ends of show_real_ends. e is NULL for a new flow. */
static __always_inline int judge_real_ends(struct __sk_buff *skb, struct packet *p, const union ct_key *key,
					   const struct ct_entry *e, struct judgement *j)
{
	int err = show_real_ends(p, key, e, j);

	if (p->presumed & EVENT_PRESUMED)
		skb->tc_index |= INDEX_PRESUMED;
	if (!e && err == UNSERVED) {
		identify(p);
		notify(skb, p, EVENT_AUDIT, DROP_NO_SERVICE_BACKEND);
	}
	if (err)
		return err < 0 ? err : 0;
	return show_key_ends(p, key, j, is_allowed_hairpin(p, j) ? 0 : judge(skb, p, key, e, j));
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
#endif
