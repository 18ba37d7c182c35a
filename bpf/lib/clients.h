/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The real addresses of the outside clients that nodes forward to local pods.
 *
 * The packets of such a client have the source that the forwarding node has given them. A record of the
 * kind LB_CLIENT, under the flow's ends, has the address by which policy judges them. labels.h writes it.
 * Without a record, the flow passes only where every outside address would.
 */
#pragma once
#include "backup.h"
#include "clock.h"
#include "packet.h"

/* As in pkg/datapath/ruleset: the packet may begin the flow of a forwarded client. It counts only on egress
 * hooks, so it can have the value of MARK_REINJECTED; no other one is free. */
#define MARK_FORWARDED 0x0c000000

static __always_inline void client_key(struct lb_flow_key *key, const struct packet *p, bool from_client)
{
	fill_end(from_client ? &key->client : &key->peer, p->saddr, p->sport, p->protocol, p->family);
	fill_end(from_client ? &key->peer : &key->client, p->daddr, p->dport, p->protocol, p->family);
	key->kind = LB_CLIENT;
}

static __always_inline const struct lb_flow *find_client(const struct lb_flow_key *key)
{
	void *table = only_element(&weir_svcflows);
	const struct lb_flow *record = table ? bpf_map_lookup_elem(table, key) : NULL;

	return record ?: find_backup(key, read_clock());
}

/* Calls set_backup for the record of the flow between the ends of b. key is scratch space. */
OUT_OF_LINE int back_up_client(struct lb_flow_key *key, struct backup *b)
{
	const struct lb_flow *record;

	if (!key || !b)
		return 0;
	key->client = b->client;
	key->peer = b->server;
	key->kind = LB_CLIENT;
	record = find_client(key);
	if (!record)
		return 0;
	__builtin_memcpy(b->value, record, sizeof(*record));
	return set_backup((void *)key, b, false);
}

#ifdef ENABLE_L7
/* The proxy may connect to the pod from another port than the client's, which has no record. So the last
 * admitted client is kept under the port 0. With lend, the flow of p gets that record, and else it gives its own. */
OUT_OF_LINE int share_client(const struct packet *p, __u32 lend)
{
	void *table = only_element(&weir_svcflows);
	const struct lb_flow *record;
	struct lb_flow_key key;
	__be16 port;

	if (!p || !table)
		return 0;
	client_key(&key, p, !p->reply);
	port = key.client.port;
	if (lend)
		key.client.port = 0;
	record = find_client(&key);
	key.client.port = lend ? port : 0;
	return record && lru_update(table, &key, record);
}
#endif
