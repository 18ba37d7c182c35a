/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Policy for a pod that reaches itself through a Service.
 *
 * NetworkPolicy always allows this, but the rules of ClusterNetworkPolicy apply. So the flow
 * is denied only if a rule of the tier Admin or Baseline decides it. It has no conntrack
 * entry, and each of its packets is judged.
 */
#pragma once
#include "conntrack.h"

/* The highest byte of a line's order; see MakePrecedence in pkg/policy/types. */
#define ORDER_ADMIN 0xff
#define ORDER_BASELINE 0xfd

/* Whether one direction of the policy in a slot stops the packet. A missing policy does. */
OUT_OF_LINE int stops_hairpin(const struct packet *p, __u32 slot, __u32 direction)
{
	void *map = bpf_map_lookup_elem(&weir_policy, &slot);

	if (!p || !map || is_closed(p->src_identity, p->src_prefix_identity))
		return true;
	struct policy_key key = { POLICY_FULL_PREFIX, 0, direction, p->protocol, p->reply ? p->sport : p->dport };

	for (int i = 0; i < POLICY_STAGES; i++) {
		const struct policy_entry *e = strongest_entry(map, &key, p->src_identity, p->src_prefix_identity);

		if (!e)
			break;
		if (!e->pass)
			return e->deny && (e->order >> 56 == ORDER_ADMIN || e->order >> 56 == ORDER_BASELINE);
		key.direction = direction | e->pass << 1;
	}
	return true;
}

/* For a packet with LB_HAIRPIN. Returns 0 or a negative drop reason. */
OUT_OF_LINE int judge_hairpin(struct __sk_buff *skb, struct packet *p, const struct side *pod)
{
	int reason = 0;

	if (!p || !pod)
		return -DROP_POLICY;
	if (is_icmp(p->family, p->protocol)) /* an error, which is translated only if its flow was allowed */
		return 0;
	identify(p);
	p->reply = !!(p->lb & LB_REPLY);
	if (stops_hairpin(p, pod->word, DIR_EGRESS))
		reason = judge_side(skb, p, pod, DIR_EGRESS, false, 0);
	if (!reason && stops_hairpin(p, pod->word, DIR_INGRESS))
		reason = judge_side(skb, p, pod, DIR_INGRESS, false, 0);
	return -reason;
}

/* Without a conntrack entry, the packets alone say when the translations need backups: from the
 * first answer to the first FIN or RST. */
OUT_OF_LINE int back_up_hairpin(const struct packet *p)
{
	struct lb_flow_key key = { .kind = LB_REVERSE };
	__u32 now = now_seconds();
	struct backup b = {};
	const void *saved;
	bool tcp, reply;

	if (!p)
		return 0;
	tcp = p->protocol == IPPROTO_TCP;
	reply = p->lb & LB_REPLY;
	fill_end(&key.client, p->saddr, reply ? p->dport : p->sport, p->protocol, p->family);
	fill_end(&key.peer, p->saddr, reply ? p->sport : p->dport, p->protocol, p->family);
	if (!(p->tcp_flags & (TCP_FIN | TCP_RST)))
		b.expires = backup_expiry(now + (tcp ? TIMEOUT_ESTABLISHED : TIMEOUT_ANSWERED));
	saved = find_backup(&key, now);
	if (saved ? container_of(saved, struct backup, value)->expires == b.expires :
		    !reply || !outlasts_answer(&key.peer) || (tcp && !(p->tcp_flags & TCP_SYN)))
		return 0;
	b.client = key.client;
	b.server = key.peer;
	set_accounts(&b, &key.client, &key.peer);
	back_up_translations(&key, &b, true);
	return 0;
}
