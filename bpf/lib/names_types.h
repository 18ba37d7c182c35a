/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* weir_podnames: HASH. An address that a DNS answer opened for one pod. The Go twins are in
 * pkg/maps/podnamesmap.
 */
#pragma once
#include <linux/types.h>

struct pod_name_key {
	__be32 addr[4];
	__u32 ifindex; /* of the pod's veth; unlike an endpoint id, it does not pass to the next pod */
	__u16 endpoint;
	__u16 family;
};

/* It counts until the later of its two times, which are seconds of CLOCK_MONOTONIC. */
struct pod_name {
	__u32 identity;
	__u32 expires;
	__u32 used_until; /* the programs set it to now + idle at each new flow */
	__u32 idle;
	/* The DNS server. Only the next proxy reads it. */
	__u8 server[16];
	__u32 server_identity;
	__u32 server_port;
};
