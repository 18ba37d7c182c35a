/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Addresses that have changed their owner, until a sweep has deleted the flows of the former one.
 * Meanwhile the programs take these flows for absent. See pkg/maps/purgemap.
 */
#pragma once
#include "address.h"

struct purge {
	__u32 revision; /* all revisions of the next owner are higher */
	__u32 second;   /* of CLOCK_MONOTONIC */
};

/* By an address, without port and protocol. */
struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 4096);
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, struct lb_addr);
	__type(value, struct purge);
} weir_purges SEC(".maps");

/* The second after the newest purge; 0: there is none. */
struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__type(key, __u32);
	__type(value, __u32);
} weir_purgetime SEC(".maps");

static __always_inline bool predates_a_purge(const struct ct_entry *e)
{
	const __u32 *after = only_element(&weir_purgetime);

	return after && e->opened < *after;
}

/* Whether a purge covers an entry that has this revision for the purged end. Within the purge's
 * second, only the revision tells the two owners apart; a denied or routed flow has none. */
static __always_inline bool purge_covers(const struct purge *purge, const struct ct_entry *e, __u32 revision, bool routed)
{
	if (!purge)
		return false;
	if (routed || !(e->egress_revision | e->ingress_revision))
		return e->opened && e->opened < purge->second;
	return e->opened <= purge->second && revision < purge->revision;
}
