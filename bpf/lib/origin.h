/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The origin of a flow's initiator. Its entry keeps that, because a reply does not show it. */
#pragma once
#include "packet.h"

_Static_assert(ORIGIN_OUTSIDE == 1 && CT_FORWARDED == CT_OUTSIDE * ORIGIN_FORWARDED, "the flags hold the bits of an origin");

static __always_inline bool is_outside(const struct packet *p)
{
	return p->origin & ORIGIN_OUTSIDE;
}

/* ORIGIN_FORWARDED if the packet has the TTL of a masqueraded client, else 0. It has no jumps, which would
 * double the verifier's paths. */
static __always_inline __u8 origin_by_ttl(const struct packet *p)
{
	return (opaque((__u64)p->ttl - (FORWARDED_TTL + 1)) >> 63) * ORIGIN_FORWARDED;
}

static __always_inline __u8 origin_of(const struct ct_entry *e)
{
	return e->flags / CT_OUTSIDE & (ORIGIN_OUTSIDE | ORIGIN_FORWARDED);
}

/* CT_BY_CLIENT if the packet has IDENTIFIED_CLIENT, else 0. */
static __always_inline __u32 client_flag(const struct packet *p)
{
	return (p->identified & IDENTIFIED_CLIENT) * (CT_BY_CLIENT / IDENTIFIED_CLIENT);
}

/* CT_FORWARDED if the packet has ORIGIN_FORWARDED, else 0. */
static __always_inline __u32 forwarded_flag(const struct packet *p)
{
	return (p->origin & ORIGIN_FORWARDED) * CT_OUTSIDE;
}
