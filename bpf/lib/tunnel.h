/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The other end of the tunnel, the VNI and the inner MACs. */
#pragma once
#include "endpoint.h"
#include "plain.h"

/* The VNI is the identity of the sending pod if its number means the same on all nodes. Otherwise
 * it is this one. Policy always takes the identity from the ipcache. */
#define VNI_BY_ADDRESS 6
/* The sender has shared numbers, but none for the labels of this pod. So any shared number that
 * the receiver knows for the address is out of date. */
#define VNI_PROVISIONAL 7
#define MIN_PROVISIONAL 0xff0000 /* as in pkg/identity/cache */
/* The first byte of a VNI is the kind of the sender's store. The nodes change their store one by
 * one, and the numbers of one store say nothing about those of the other. */
#define VNI_STORE_SHIFT 16
#define MAX_STORE 1

static __always_inline bool is_shared_number(__u32 identity)
{
	return identity >= 256 && identity <= 65535;
}

static __always_inline const struct tunnel_peer *find_peer(const __be32 *addr, const __u8 family)
{
	struct ipcache_key key = { .prefixlen = family == FAMILY_V4 ? 64 : 160, .family = family };

	for (int i = 0; i < address_words(family); i++)
		key.ip6[i] = addr[i];
	return bpf_map_lookup_elem(&weir_tunnels, &key);
}

static __always_inline __u32 vni_of(const __be32 *source, const __u8 family, const struct tunnel_peer *peer)
{
	const struct endpoint_info *pod = peer->shared ? lookup_endpoint(source, family) : NULL;

	if (pod && is_shared_number(pod->identity))
		return peer->store << VNI_STORE_SHIFT | pod->identity;
	return pod && pod->identity >= MIN_PROVISIONAL ? peer->store << VNI_STORE_SHIFT | VNI_PROVISIONAL : VNI_BY_ADDRESS;
}

/* As in pkg/datapath/tunnel: the MAC of every node's device, and that of its neighbour. */
#define DEVICE_MAC { 0x5702, 0x4945, 0x0252 }
#define NEIGHBOUR_MAC { 0x5702, 0x4945, 0x0352 }

/* Whether a frame has the source that the stack writes on the device. */
static __always_inline bool is_from_stack(const struct ethhdr *eth)
{
	const __u16 device[3] = DEVICE_MAC;

	return same_mac(eth->h_source, device);
}

static __always_inline void address_inner(struct ethhdr *eth)
{
	const __u16 device[3] = DEVICE_MAC, neighbour[3] = NEIGHBOUR_MAC;

	copy_mac(eth->h_dest, device);
	copy_mac(eth->h_source, neighbour);
}
