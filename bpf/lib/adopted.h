/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Chained mode: flows that kube-proxy translates, or that are older than the programs.
 *
 * The packets of a translated flow show the frontend, or a masqueraded client. Netfilter chooses
 * after the pod's hook, so audit judges a presumed backend. At adoption and before enforcement the
 * agent writes the entries anew, with no time of opening, and records the real ends, by which policy
 * then judges. Only weir_backups has these records; see internal/chained/svcflows.
 */
#pragma once
#include "audit.h"
#include "flows.h"
#include "judgement.h"
#include "runs.h"

OUT_OF_LINE int stops_hairpin(const struct packet *p, __u32 slot, __u32 direction);

static __always_inline void set_ends(struct packet *p, const struct lb_addr *source, const struct lb_addr *destination)
{
	copy_address(p->saddr, source->addr);
	copy_address(p->daddr, destination->addr);
	p->sport = source->port;
	p->dport = destination->port;
}

/* The client and the server of the packet's flow, as its key has them. ends must be zeroed. */
OUT_OF_LINE int read_key_ends(struct lb_flow_key *ends, const struct packet *p, const union ct_key *key, const struct judgement *j)
{
	if (!ends || !p || !key || !j)
		return 0;
	key_end(&ends->client, key, p->family, j->side ^ p->reply);
	key_end(&ends->peer, key, p->family, j->side ^ p->reply ^ 1);
	return 0;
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

/* Undoes show_real_ends, and returns result. A denied packet keeps its real ends, because its
 * event must name those that a rule has to allow. Only the row of a proxied flow needs the others. */
OUT_OF_LINE int show_key_ends(struct packet *p, const union ct_key *key, const struct judgement *j, int result)
{
	struct lb_flow_key seen = {};

	if (!p || !p->translated)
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

/* Whether a pod reaches itself, and may do so; see hairpin.h. */
OUT_OF_LINE int is_allowed_hairpin(struct packet *p, const struct judgement *j)
{
	__u32 slot;

	if (!p || !j || !p->translated || addresses_differ(p->saddr, p->daddr))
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

/* Puts the recorded ends of a flow into p, or else the backend that enforcement would choose for an
 * audited pod. Returns 0 if p is to be judged, UNJUDGED, UNSERVED or a negative drop reason. */
OUT_OF_LINE int show_real_ends(struct packet *p, const union ct_key *key, const struct ct_entry *e, const struct judgement *j)
{
	struct lb_choice c = { .key.kind = LB_ADOPTED };
	const struct lb_service *service = NULL;
	const struct lb_flow_key *real;

	if (!p || !key || !j)
		return -DROP_POLICY;
	if (e ? e->flags & CT_EXEMPT : p->exempt)
		return UNJUDGED;
	read_key_ends(&c.key, p, key, j);
	if (e && !e->opened && (real = find_backup(&c.key, 0))) {
		p->translated = true;
		return show_ends(p, &real->client, &real->peer);
	}
	if ((j->initiator.settings & CONFIG_AUDIT) && !j->responder.endpoint)
		service = bpf_map_lookup_elem(&weir_services, &c.key.peer);
	if (!service && e && (e->flags & CT_PRESUMED)) /* its backend is unknown, and must not count as the world */
		return is_enforced(&j->initiator) ? -DROP_POLICY : UNJUDGED;
	if (!service)
		return 0;
	c.service = *service;
	p->presumed = EVENT_SERVICE | EVENT_PRESUMED | (c.service.count > 1 ? EVENT_SEVERAL : 0);
	if (load_backend(&c, first_choice(&c)))
		return e ? UNJUDGED : UNSERVED;
	p->translated = true;
	return show_ends(p, &c.key.client, &c.backend);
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
	return show_key_ends(p, key, j, is_allowed_hairpin(p, j) ? 0 : judge(skb, p, j));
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
