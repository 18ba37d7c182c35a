/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The table of flows from outside clients to frontends; see bpf_nodeport.c.
 *
 * A flow has an entry for each direction on each hook, and each entry holds the whole flow:
 *
 *   ingress  client  -> frontend   the destination becomes the backend (the main entry)
 *   egress   backend -> client     the source becomes the frontend
 *   egress   client  -> backend    the source becomes flow.source     (only if the backend
 *   ingress  backend -> source     the destination becomes the client  is not on this node)
 *
 * Only the main entry has the state. The others count while it lives and has the same ends, so
 * no entry needs to be deleted.
 *
 * If another flow has the tuple between client and backend (see tuples.h), the client has another
 * port between the two hooks, and so in the keys of both egress entries.
 */
#pragma once
#include "conntrack.h"
#include "ports.h"
#include "tuples.h"

#define NAT_TIME_WAIT 60 /* seconds for which a backend may remember the source port of a closed connection */

#define NAT_PORT_TRIES 32
#define NAT_FIRST_POD_PORT FIRST_UNPRIVILEGED_PORT
#define NAT_FIRST_PRIVILEGED_POD_PORT 512

struct {
	__uint(type, BPF_MAP_TYPE_LRU_HASH);
	__uint(max_entries, 1); /* the agent chooses the room */
	__type(key, struct nat_key);
	__type(value, struct nat_flow);
} weir_nat SEC(".maps");

static __always_inline struct nat_key *aim_key(struct nat_key *key, const struct lb_addr *src, const struct lb_addr *dst, __u32 hook)
{
	key->src = *src;
	key->dst = *dst;
	key->hook = hook;
	return key;
}

/* The client's port between the two hooks. f is a main entry, or about to become one. */
static __always_inline __be16 inner_port(const struct nat_flow *f)
{
	return bpf_htons(f->flags >> NAT_MOVED_SHIFT) ?: f->client.port;
}

/* The key of an egress entry; client is the end that the client has in it. */
static __always_inline struct nat_key *egress_key(struct nat_key *key, const struct nat_flow *f, const enum end client)
{
	if (client == END_SOURCE)
		aim_key(key, &f->client, &f->backend, DIR_EGRESS)->src.port = inner_port(f);
	else
		aim_key(key, &f->backend, &f->client, DIR_EGRESS)->dst.port = inner_port(f);
	return key;
}

/* Finds an entry, and restores it if it was evicted. The key changes only during the call. */
static __always_inline struct nat_flow *nat_find(struct nat_key *key)
{
	struct nat_flow *e = bpf_map_lookup_elem(&weir_nat, key);

	if (e)
		return e;
	key->hook += BACKUP_NAT;
	e = find_backup(key, now_seconds());
	key->hook -= BACKUP_NAT;
	if (!e)
		return NULL;
	bpf_map_update_elem(&weir_nat, key, e, BPF_NOEXIST);
	return bpf_map_lookup_elem(&weir_nat, key);
}

static __always_inline struct nat_flow *find_entry(const struct lb_addr *src, const struct lb_addr *dst, __u32 hook)
{
	struct nat_key key;

	return nat_find(aim_key(&key, src, dst, hook));
}

static __always_inline bool same_flow(const struct nat_flow *a, const struct nat_flow *b)
{
	const __u32 *x = (const void *)a, *y = (const void *)b;
	__u32 differ = 0;

	for (__u32 i = 0; i < offsetof(struct nat_flow, expires) / 4; i++)
		differ |= x[i] ^ y[i];
	return !differ;
}

/* The main entry for any entry; NULL: the flow has ended. */
static __always_inline struct nat_flow *main_entry(const struct nat_flow *e)
{
	struct nat_flow *m = find_entry(&e->client, &e->frontend, DIR_INGRESS);

	return m && now_seconds() < m->expires && same_flow(m, e) && !(m->flags & NAT_DIRECT) ? m : NULL;
}

/* The flags of the flow of an entry; -1: it has ended. */
OUT_OF_LINE int nat_flags(const struct nat_flow *e)
{
	const struct nat_flow *m = e ? main_entry(e) : NULL;

	return m ? m->flags : -1;
}

static __always_inline bool is_over(int flags)
{
	return (flags & NAT_RESET) || (flags & NAT_FINS) == NAT_FINS; /* also -1 */
}

/* Whether the flags are those of a TCP connection in use. */
static __always_inline bool is_connected(int flags)
{
	return (flags & NAT_ESTABLISHED) && !is_over(flags);
}

static __always_inline __u32 timeout_of(const struct nat_flow *m)
{
	int flags = m->flags;

	if (is_over(flags))
		return TIMEOUT_CLOSING;
	if ((flags & NAT_DIRECT) && (flags & NAT_CLIENT_FIN)) /* the other FIN does not pass here */
		return TIMEOUT_DIRECT_FIN;
	if (m->client.protocol == IPPROTO_UDP && (flags & (NAT_ANSWERED | NAT_DIRECT)) && outlasts_answer(&m->frontend))
		return TIMEOUT_ANSWERED;
	if (!(flags & NAT_ESTABLISHED))
		return TIMEOUT_OTHER;
	return flags & NAT_FINS ? TIMEOUT_HALF_CLOSED : TIMEOUT_ESTABLISHED;
}

static __always_inline int set_nat_backup(struct nat_key *key, struct backup *b, bool first)
{
	key->hook += BACKUP_NAT;
	return set_backup((void *)key, b, first);
}

/* Writes or deletes the backups of a flow, as the state of its main entry demands. */
OUT_OF_LINE int back_up_nat(struct nat_flow *m)
{
	struct backup b = {};
	struct nat_flow *f = (void *)b.value;
	struct nat_key key;
	int refused;

	if (!m || !(m->flags & (m->client.protocol == IPPROTO_TCP ? NAT_ESTABLISHED : NAT_ANSWERED)) || !outlasts_answer(&m->frontend))
		return 0;
	if (m->flags & NAT_DIRECT) /* anybody can forge its ACK */
		return 0;
	__builtin_memcpy(f, m, sizeof(*m));
	f->flags &= ~FLOW_UNPROTECTED;
	f->expires = b.expires = is_over(f->flags) ? 0 : backup_expiry(f->expires);
	set_accounts(&b, &f->client, &f->backend);
	refused = set_nat_backup(aim_key(&key, &f->client, &f->frontend, DIR_INGRESS), &b, true);
	if (unlikely(refused || (m->flags & FLOW_UNPROTECTED)))
		mark_unprotected(&m->flags, &b, BACKUP_NAT, refused);
	if (refused)
		return 0;
	f->expires = 0; /* the other entries live by the main one */
	set_nat_backup(egress_key(&key, f, END_DESTINATION), &b, false);
	if (f->source.family) {
		set_nat_backup(egress_key(&key, f, END_SOURCE), &b, false);
		set_nat_backup(aim_key(&key, &f->backend, &f->source, DIR_INGRESS), &b, false);
	}
	return b.expires ? back_up_affinity((void *)aim_key(&key, &f->client, &f->frontend, 0), &b) : 0;
}

/* Ends the flow of a main entry at once. */
OUT_OF_LINE int end_flow(struct nat_flow *m)
{
	struct nat_key key;

	if (m) {
		m->expires = 0;
		delete_backup((void *)aim_key(&key, &m->client, &m->frontend, BACKUP_NAT + DIR_INGRESS));
	}
	return 0;
}

/* Notes a packet in the main entry of its flow, and returns whether its backups are due. Anybody can
 * forge the client's packets, so a flow lasts only if the backend has answered and sends no reset. */
static __always_inline bool note_packet(struct nat_flow *m, const struct packet *p, bool from_client)
{
	__u32 set = 0, clear = 0, flags = m->flags, until = m->expires, expires;

	if (p->tcp_flags & TCP_RST) {
		set = NAT_RESET;
	} else if (!from_client) {
		set = NAT_ANSWERED;
		clear = is_syn(p->tcp_flags) ? (__u16)~NAT_OF_NODE : NAT_RESET; /* the node uses its port again */
	}
	if (p->protocol == IPPROTO_TCP && !(p->tcp_flags & (TCP_SYN | TCP_RST)) && ((flags | set) & (NAT_ANSWERED | NAT_DIRECT)))
		set |= NAT_ESTABLISHED;
	if (p->tcp_flags & TCP_FIN)
		set |= from_client ? NAT_CLIENT_FIN : NAT_BACKEND_FIN;
	if (m->flags & clear)
		__sync_fetch_and_and(&m->flags, ~clear);
	if (set & ~m->flags)
		__sync_fetch_and_or(&m->flags, set);
	expires = now_seconds() + timeout_of(m);
	if (m->expires != expires)
		m->expires = expires;
	if (is_over(flags)) /* its source port may belong to another flow by now */
		return !is_over(m->flags);
	return m->flags != flags || is_backup_due(until, expires);
}

/* Writes an entry of f, unless it is right already. Returns 0 or a negative drop reason. */
OUT_OF_LINE int nat_store(const struct nat_key *key, const struct nat_flow *f)
{
	const struct nat_flow *e = key ? bpf_map_lookup_elem(&weir_nat, key) : NULL;

	if (!key || !f)
		return -DROP_CT_CREATE;
	return (e && same_flow(e, f)) || !lru_update(&weir_nat, key, f) ? 0 : -DROP_CT_CREATE;
}

/* Reserves f->source for the answers of f->backend, and returns whether it could. A patient
 * caller also leaves the ports of connections that were closed a short time ago. */
OUT_OF_LINE int reserve_source(const struct nat_flow *f, __u32 patient)
{
	struct nat_flow *e;
	struct nat_key key;
	__u32 checked;

	if (!f)
		return false;
	if (!nat_find(aim_key(&key, &f->backend, &f->source, DIR_INGRESS)))
		bpf_map_update_elem(&weir_nat, &key, f, BPF_NOEXIST); /* another CPU may be faster */
	e = bpf_map_lookup_elem(&weir_nat, &key);
	if (!e || same_flow(e, f))
		return !!e;
	/* An entry of this second may still wait for its main entry. */
	checked = e->checked;
	if (checked == f->checked || !is_over(nat_flags(e)) || (patient && f->checked < e->expires))
		return false;
	return __sync_val_compare_and_swap(&e->checked, checked, f->checked) == checked && !lru_update(&weir_nat, &key, f);
}

/* Gives f->source one of count ports from first on. The order of the tries depends only on the flow,
 * so a flow that was pushed out of the table usually gets its port again. Returns 0 or a negative
 * drop reason. */
OUT_OF_LINE int choose_among(struct nat_flow *f, __u32 first, __u32 count)
{
	if (!f)
		return -DROP_SNAT_EXHAUSTED;
#pragma nounroll
	for (__u32 i = 0; i < NAT_PORT_TRIES; i++) {
		f->source.port = bpf_htons(first + hash_end(&f->client, (i + 1) << 16) % count);
		if (reserve_source(f, i < NAT_PORT_TRIES / 2))
			return 0;
	}
	return -DROP_SNAT_EXHAUSTED;
}

/* Gives f->source a port of the client's class; first is NAT_FIRST_POD_PORT or NAT_FIRST_NODE_PORT.
 * When the privileged ports run out, a client gets another one and is not dropped: a server of NTP or
 * syslog may have thousands of such clients, and does not mind. Returns 0 or a negative drop reason. */
static __always_inline int choose_port(struct nat_flow *f, __u32 first)
{
	if (is_privileged(f->client.port)) {
		const bool of_node = first == NAT_FIRST_NODE_PORT;

		if (!choose_among(f, of_node ? NAT_FIRST_PRIVILEGED_NODE_PORT : NAT_FIRST_PRIVILEGED_POD_PORT,
				  of_node ? NAT_PRIVILEGED_NODE_PORTS : FIRST_UNPRIVILEGED_PORT - NAT_FIRST_PRIVILEGED_POD_PORT))
			return 0;
	}
	return choose_among(f, first, 65536 - first);
}

/* Writes all entries of a flow but that of reserve_source. The main entry comes last, and keeps
 * its state unless the flow is fresh. Returns 0 or a negative drop reason. */
OUT_OF_LINE int nat_record(const struct nat_flow *f, __u32 fresh)
{
	struct nat_flow *m;
	struct nat_key key;

	if (!f || (!(f->flags & NAT_DIRECT) && nat_store(egress_key(&key, f, END_DESTINATION), f)) ||
	    (f->source.family && nat_store(egress_key(&key, f, END_SOURCE), f)))
		return -DROP_CT_CREATE;
	m = bpf_map_lookup_elem(&weir_nat, aim_key(&key, &f->client, &f->frontend, DIR_INGRESS));
	if (fresh || !m || !same_flow(m, f))
		return lru_update(&weir_nat, &key, f) ? -DROP_CT_CREATE : 0;
	m->checked = f->checked;
	return 0;
}
