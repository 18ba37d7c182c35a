/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The exposed frontends of Services, as pods find them: load balancers, external IPs and node ports.
 *
 * They lie in weir_services and weir_backends under protocols that no packet with ports has. So the
 * socket hooks and the programs of older agents do not see them. A node port is listed once, with the
 * address 0, and holds for every address that has the identity of a node. See pkg/maps/lbmap.
 */
#pragma once
#include "identity.h"
#include "runs.h"

OUT_OF_LINE int is_node_end(const struct lb_addr *end)
{
	__u32 identity, prefix_identity;

	if (!end)
		return false;
	identify_remote(end->addr, end->family, ORIGIN_HERE, &identity, &prefix_identity);
	return is_node(identity);
}

/* Looks for the entry with these LISTED_* flags, and copies it if service is not NULL. */
OUT_OF_LINE int find_listed(const struct lb_addr *frontend, __u32 listed, struct lb_service *service)
{
	const struct lb_service *found;
	struct lb_addr key;

	if (!frontend)
		return false;
	list_as(&key, frontend, listed);
	found = bpf_map_lookup_elem(&weir_services, &key);
	if (found && service)
		*service = *found;
	return !!found;
}

/* Whether an address and port are an exposed frontend. It may overwrite service in any case. */
static __always_inline bool find_exposed(const struct lb_addr *frontend, struct lb_service *service)
{
	return (find_listed(frontend, LISTED_EXPOSED | LISTED_NODE_PORT, service) && is_node_end(frontend)) ||
	       find_listed(frontend, LISTED_EXPOSED, service);
}

/* Returns 0 if the client may use the frontend, else a negative drop reason. Source ranges are a run of the
 * addresses at which the answer changes, with the port 1 where it becomes yes. It overwrites c->backend. */
OUT_OF_LINE int check_source_ranges(struct lb_choice *c)
{
	if (!c || !(c->service.affinity & LISTED_GUARDED))
		return 0;
	if (!find_listed(&c->key.peer, (c->service.affinity & LISTED_NODE_PORT) | LISTED_RANGES, &c->service))
		return -DROP_SOURCE_RANGE;
	c->backend = c->key.client;
	c->backend.port = 0xffff;
	if (load_backend(c, last_not_above(c)) || !c->backend.port)
		return -DROP_SOURCE_RANGE;
	return find_exposed(&c->key.peer, &c->service) ? 0 : -DROP_NO_SERVICE_BACKEND; /* it restores c->service */
}
