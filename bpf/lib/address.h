/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Addresses of either family: IPv4 in the first word. */
#pragma once
#include "common.h"
#include "maps.h"

static __always_inline int address_words(const __u8 family)
{
	return family == FAMILY_V4 ? 1 : 4;
}

static __always_inline bool same_address(const __be32 *a, const __be32 *b, const __u8 family)
{
	if (family == FAMILY_V4)
		return a[0] == b[0];
	return a[0] == b[0] && a[1] == b[1] && a[2] == b[2] && a[3] == b[3];
}

static __always_inline void copy_address(__be32 *to, const __be32 *from)
{
	for (int i = 0; i < 4; i++)
		to[i] = from[i];
}

/* For both families, and without jumps: the unused words of IPv4 are 0. */
static __always_inline __u32 addresses_differ(const __be32 *a, const __be32 *b)
{
	return opaque((a[0] ^ b[0]) | (a[1] ^ b[1]) | (a[2] ^ b[2]) | (a[3] ^ b[3]));
}

static __always_inline bool same_end(const struct lb_addr *a, const struct lb_addr *b)
{
	return !addresses_differ(a->addr, b->addr) && a->port == b->port;
}

static __always_inline void fill_end(struct lb_addr *end, const __be32 *addr, __be16 port, __u8 protocol, __u8 family)
{
	copy_address(end->addr, addr);
	end->port = port;
	end->protocol = protocol;
	end->family = family;
}

/* Also true for 255.255.255.255. The rest of 240.0.0.0/4 is unicast. */
static __always_inline bool is_multicast(const __be32 *addr, const __u8 family)
{
	__u8 first = addr[0] & 0xff;

	if (family != FAMILY_V4)
		return first == 0xff;
	return unlikely(first >= 224) && (first < 240 || addr[0] == ~0u);
}

/* The pod of this node that has an address; NULL: none has it. */
static __always_inline struct endpoint_info *lookup_endpoint(const __be32 *addr, const __u8 family)
{
	struct endpoint_key key = { .family = family };

	key.ip6[0] = addr[0];
	if (family != FAMILY_V4) {
		key.ip6[1] = addr[1];
		key.ip6[2] = addr[2];
		key.ip6[3] = addr[3];
	}
	return bpf_map_lookup_elem(&weir_lxc, &key);
}
