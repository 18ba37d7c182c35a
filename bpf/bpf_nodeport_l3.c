// SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause)
//go:build ignore

/* The programs of bpf_nodeport.c for devices whose frames begin with the IP header, such as
 * WireGuard and tun.
 */
#include <linux/if_ether.h>

#undef ETH_HLEN
#define ETH_HLEN 0

#include "bpf_nodeport.c"
