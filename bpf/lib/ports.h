/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The classes of source ports. Servers such as NFS trust the privileged ones, so a translation keeps
 * the class. pkg/datapath/nft/ports.go has the ranges for netfilter.
 */
#pragma once
#include "common.h"
#include <bpf/bpf_endian.h>

#define FIRST_UNPRIVILEGED_PORT 1024

/* An outside client that is forwarded with the node's address gets a port that the node and its
 * masqueraded pods do not use. Host policy knows the client by it. */
#define NAT_FIRST_NODE_PORT 61000 /* above the usual ephemeral ports */
#define NAT_FIRST_PRIVILEGED_NODE_PORT 550 /* above the fixed ports of syslog, RIP and DHCPv6 */
#define NAT_PRIVILEGED_NODE_PORTS 50       /* RPC clients choose theirs from 600 */

static __always_inline bool is_privileged(__be16 port)
{
	return bpf_ntohs(port) < FIRST_UNPRIVILEGED_PORT;
}

static __always_inline bool is_forwarded_port(__be16 port)
{
	const __u32 number = bpf_ntohs(port);

	return number >= NAT_FIRST_NODE_PORT || number - NAT_FIRST_PRIVILEGED_NODE_PORT < NAT_PRIVILEGED_NODE_PORTS;
}
