/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Chained mode: flows to a frontend for which the programs choose no backend, so that kube-proxy does. */
#pragma once
#include "audit.h"
#include "backends.h"

/* Whether a datagram continues a flow that kube-proxy translates. That of an enforced pod must have
 * a recorded backend that still serves; see adopted.h. A DNS query continues none, and may need the proxy. */
static __always_inline bool continues_adopted(struct lb_choice *c, __u32 sender)
{
	const struct lb_flow_key *real;
	int flags;

	if (c->key.peer.protocol == IPPROTO_TCP || !outlasts_answer(&c->key.peer))
		return false;
	flags = flow_flags(&c->key.client, &c->key.peer);
	if (flags < 0)
		return false;
	if ((flags & FLOW_SILENT) && (flags & CT_SEEN_REPLY) && has_flag(NODE_CONFIG, CONFIG_BALANCED))
		return false; /* kube-proxy would masquerade it anew, and the backend's policy would not know the pod */
	if (flags & CT_PRESUMED)
		return (flags & CT_SEEN_REPLY) && has_flag(sender, CONFIG_AUDIT);
	if (flags & FLOW_EXPIRED)
		return false; /* kube-proxy would choose anew, but policy would judge the recorded backend */
	c->key.kind = LB_ADOPTED;
	real = find_backup(&c->key, 0);
	if (!real)
		return false;
	c->backend = real->peer;
	return backend_index(c) >= 0;
}

/* For a packet that needs a backend. It may overwrite c->backend. */
OUT_OF_LINE int leave_to_kube_proxy(struct lb_choice *c, __u32 sender)
{
	void *table;

	if (!c || !(is_passive(sender) || (!c->service.count && has_flag(sender, CONFIG_AUDIT)) || continues_adopted(c, sender)))
		return false;
	/* The flow's next packets must not find the translation of an earlier one from the same port. */
	c->key.kind = LB_FORWARD;
	delete_backup((const void *)&c->key);
	if ((table = lb_table()))
		bpf_map_delete_elem(table, &c->key);
	if ((table = hairpin_table()))
		bpf_map_delete_elem(table, &c->key);
	return true;
}
