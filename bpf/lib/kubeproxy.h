/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Chained mode: flows to a frontend for which the programs choose no backend, so that kube-proxy does. */
#pragma once
#include "audit.h"
#include "backends.h"

/* Whether a datagram continues an adopted flow whose backend still serves; see adopted.h. A DNS
 * query continues none, and may need the proxy. */
static __always_inline bool continues_adopted(struct lb_choice *c)
{
	const struct lb_flow_key *real;

	if (c->key.peer.protocol == IPPROTO_TCP || !outlasts_answer(&c->key.peer))
		return false;
	c->key.kind = LB_ADOPTED;
	real = find_backup(&c->key, 0);
	if (!real || flow_flags(&c->key.client, &c->key.peer) < 0)
		return false;
	c->backend = real->peer;
	return backend_index(c) >= 0;
}

/* For a packet that needs a backend. unserved: an audited pod's packet has found none. It may
 * overwrite c->backend. */
OUT_OF_LINE int leave_to_kube_proxy(struct lb_choice *c, __u32 unserved)
{
	void *table;

	if (!c || !(unserved || has_flag(NODE_CONFIG, CONFIG_LEAVING) || continues_adopted(c)))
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
