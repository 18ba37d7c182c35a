/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Backups keep established flows safe from eviction.
 *
 * The tables that packets fill are LRU hashes. They never refuse a flow and need no agent, but a
 * flood evicts idle connections first. So each entry of an established flow has a copy in
 * weir_backups, a plain hash that evicts nothing, and a program that misses an entry restores it
 * from there. The packet that ends a flow deletes its backups. Unanswered flows have none.
 *
 * A backup is written when the flow's state changes, and else once in BACKUP_PERIOD.
 *
 * Each backup is charged to its client's and its server's address. A flow gets none if these two
 * hold more than BACKUP_SHARE times the free room, so a greedy client always leaves room for
 * others. Such a flow is unprotected: it works until it is evicted.
 */
#pragma once
#include <linux/in.h>
#include <bpf/bpf_endian.h>
#include "address.h"
#include "protocols.h"

#define BACKUP_PERIOD 16 /* seconds; a power of two */
#define BACKUP_SHARE 4
#define DNS_PORT 53

/* Whether a flow's backup must be written when its time of expiry moves like this. */
static __always_inline bool is_backup_due(__u32 from, __u32 to)
{
	return (from ^ to) >= BACKUP_PERIOD;
}

/* The latest time to which an entry's expiry can move before its backup is due. */
static __always_inline __u32 backup_expiry(__u32 expires)
{
	return expires | (BACKUP_PERIOD - 1);
}

/* A ping and a DNS query are over with their answer. */
static __always_inline bool outlasts_answer(const struct lb_addr *server)
{
	if (server->protocol == IPPROTO_UDP)
		return server->port != bpf_htons(DNS_PORT);
	return server->protocol != IPPROTO_ICMP && server->protocol != IPPROTO_ICMPV6;
}

/* The value of a live backup, or NULL. key has the layout of struct backup_key. */
static __always_inline void *find_backup(const void *key, __u32 now)
{
	void *table = only_element(&weir_backups);
	struct backup *b = table ? bpf_map_lookup_elem(table, key) : NULL;

	return b && now < b->expires ? b->value : NULL;
}

/* Neighbouring addresses, such as those of a node's pods, never share an account. */
static __always_inline __u32 account_of(const __be32 *addr)
{
	__u32 folded = bpf_ntohl(addr[0] ^ addr[1] ^ addr[2] ^ addr[3]);

	return (folded + (folded / BACKUP_ACCOUNTS * 0x9e3779b1 >> 20)) % BACKUP_ACCOUNTS;
}

static __always_inline void set_accounts(struct backup *b, const struct lb_addr *client, const struct lb_addr *server)
{
	__u32 pool = client->protocol == IPPROTO_TCP ? POOL_TCP : POOL_OTHER;

	b->account[0] = 2 * pool * BACKUP_ACCOUNTS + account_of(client->addr);
	b->account[1] = (2 * pool + 1) * BACKUP_ACCOUNTS + account_of(server->addr);
}

static __always_inline __s32 *account_at(struct ledger *l, __u32 index)
{
	return &l->accounts[index % (4 * BACKUP_ACCOUNTS)];
}

static __always_inline __u32 pool_of(__u32 account)
{
	return account / (2 * BACKUP_ACCOUNTS) % 2;
}

static __always_inline void charge(struct ledger *l, __u32 client, __u32 server, int backups)
{
	__sync_fetch_and_add(&l->used[pool_of(client)], backups);
	__sync_fetch_and_add(account_at(l, client), backups);
	__sync_fetch_and_add(account_at(l, server), backups);
}

static __always_inline bool has_room(struct ledger *l, __u32 client, __u32 server)
{
	return *account_at(l, client) + *account_at(l, server) < BACKUP_SHARE * (l->limit[pool_of(client)] - l->used[pool_of(client)]);
}

static __always_inline void delete_backup(const struct backup_key *key)
{
	void *table = only_element(&weir_backups);
	const struct backup *b = table ? bpf_map_lookup_elem(table, key) : NULL;
	__u32 client, server;
	struct ledger *l;

	if (!b)
		return;
	client = b->account[0];
	server = b->account[1];
	if (!bpf_map_delete_elem(table, key) && (l = only_element(&weir_ledger)))
		charge(l, client, server, -1);
}

/* Writes a backup, or deletes it if b->expires is 0. first says that it is the flow's main entry;
 * the others follow that one, whatever the accounts hold. Returns whether it found no room. */
OUT_OF_LINE int set_backup(const struct backup_key *key, struct backup *b, __u32 first)
{
	const struct backup *old;
	struct ledger *l;
	void *table;

	if (!key || !b)
		return false;
	if (!b->expires) {
		delete_backup(key);
		return false;
	}
	table = only_element(&weir_backups);
	if (!table)
		return false;
	old = bpf_map_lookup_elem(table, key);
	if (old) {
		__builtin_memcpy(b->account, old->account, sizeof(b->account));
		bpf_map_update_elem(table, key, b, BPF_EXIST);
		return false;
	}
	l = only_element(&weir_ledger);
	if (!l || (first && !has_room(l, b->account[0], b->account[1])))
		return true;
	if (bpf_map_update_elem(table, key, b, BPF_NOEXIST))
		return !bpf_map_lookup_elem(table, key); /* another CPU may have been faster */
	charge(l, b->account[0], b->account[1], 1);
	return false;
}

/* Sets or clears FLOW_UNPROTECTED in the flags of a TCP connection's main entry, and counts that. */
OUT_OF_LINE int mark_unprotected(__u32 *flags, const struct backup *b, __u32 kind, __u32 unprotected)
{
	struct ledger *l = only_element(&weir_ledger);
	__u64 table = opaque((__u64)(kind - BACKUP_CT4));

	if (!flags || !b || !l || table > BACKUP_NAT - BACKUP_CT4 || pool_of(b->account[0]) != POOL_TCP)
		return 0;
	if (!unprotected) {
		if (__sync_fetch_and_and(flags, ~FLOW_UNPROTECTED) & FLOW_UNPROTECTED)
			__sync_fetch_and_add(&l->unprotected[table].ended, 1);
	} else if (!(__sync_fetch_and_or(flags, FLOW_UNPROTECTED) & FLOW_UNPROTECTED)) {
		__sync_fetch_and_add(&l->unprotected[table].began, 1);
		__builtin_memcpy(l->refused, kind == BACKUP_NAT ? (const struct lb_addr *)b->value : &b->client, sizeof(l->refused));
	}
	return 0;
}
