// SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause)
//go:build ignore

/* UDP between a local pod and a pod of a neighbouring node bypasses the node's stack; bypass.h is about TCP.
 *
 * No datagram shows whether it begins a flow or answers one that netfilter has translated. So a flow
 * begins on the stack, and a later datagram bypasses it only if netfilter's own entry says that it would
 * leave unchanged. These programs keep that entry alive. So no translated flow can get the same ends, and
 * fragments and ICMP errors, which always pass the stack, find the flow there.
 *
 * The programs of pods and uplinks jump here through weir_datagrams. These drop nothing.
 */
#include "lib/fastlb.h"
#include "lib/nfconn.h"
#include "lib/uplink.h"
#include "lib/vxlan.h"

/* Netfilter's defaults, in milliseconds. */
#define FIRST_TIMEOUT 30000
#define ASSURED_TIMEOUT 120000

/* Whether a datagram makes its flow an answered or an assured one. */
static __always_inline bool changes_state(const struct nf_conn *ct, bool reply)
{
	if (!(ct->status & IPS_SEEN_REPLY))
		return reply;
	return !(ct->status & IPS_ASSURED) && (__s64)(bpf_jiffies64() - ct->proto.udp.stream_ts) > 0;
}

/* Whether netfilter would only renew the entry of a plain datagram. If so, this has renewed it. */
static __always_inline bool skips_netfilter(struct __sk_buff *skb, const void *frame, const __u8 family)
{
	struct lb_addr src = {}, dst = {};
	struct nf_conn *ct;
	bool reply, skips;

	ct = find_nfconn(skb, frame, family, IPPROTO_UDP, &reply);
	if (!ct)
		return false;

	skips = !(ct->status & IPS_SPECIAL) && !changes_state(ct, reply) && translated_ends(ct, reply, frame, family, &src, &dst) &&
		has_plain_end(frame, family, END_SOURCE, &src) && has_plain_end(frame, family, END_DESTINATION, &dst);
	if (skips)
		bpf_ct_change_timeout(ct, ct->status & IPS_ASSURED ? ASSURED_TIMEOUT : FIRST_TIMEOUT);
	bpf_ct_release(ct);
	return skips;
}

/* The frame, if it is a plain datagram that the stack need not see for other reasons than netfilter; else NULL. */
static __always_inline void *plain_datagram(struct __sk_buff *skb, const __u8 family)
{
	void *frame = reach(skb, 0, plain_l4(family) + OTHER_HEADER);

	if (frame + plain_l4(family) + OTHER_HEADER > frame_end(skb) || !is_whole(skb, frame, family, IPPROTO_UDP))
		return NULL;
	return is_dns(frame, family) || has_ipsec(skb) ? NULL : frame;
}

/* Sets the source of an answer to the frontend that the pod has called, if it has called one. Returns
 * false if the pod's own program must see the datagram. */
static __always_inline bool arrive(struct __sk_buff *skb, void *frame, const __u8 family, union ct_key *key, struct found *f)
{
	struct lb_addr frontend __attribute__((aligned(8)));
	void *table;

	if (!(f->entry->flags & CT_SERVICE))
		return fast_arrive(skb, frame, family, IPPROTO_UDP, key, f, 0);

	table = lb_table();
	if (!table || !is_fast_reply(f) || !find_frontend(frame, family, IPPROTO_UDP, table, &frontend) ||
	    !fast_arrive(skb, frame, family, IPPROTO_UDP, key, f, CT_SERVICE))
		return false;
	bpf_csum_update(skb, fold_sum(set_plain_end(skb, frame, family, IPPROTO_UDP, END_SOURCE, &frontend)));
	return true;
}

static __always_inline int receive(struct __sk_buff *skb, const __u8 family)
{
	void *frame = plain_datagram(skb, family);
	struct found f = { .now = now_seconds() };
	union ct_key key;

	if (!frame || !skips_netfilter(skb, frame, family))
		return TC_ACT_UNSPEC;

	f.side = plain_key(&key, frame, family, IPPROTO_UDP);
	f.entry = find_flow(&key, family);
	if (!f.entry || f.now >= f.entry->expires || !arrive(skb, frame, family, &key, &f))
		return TC_ACT_UNSPEC;
	return hop_in(skb, frame, family, f.to);
}

/* DATAGRAM_IN. The caller has checked that a neighbour's pod has sent the frame. */
SEC("tc")
int weir_datagram_in(struct __sk_buff *skb)
{
	if (passed_br_netfilter(skb)) /* netfilter has already had it */
		return TC_ACT_UNSPEC;
	return skb->protocol == bpf_htons(ETH_P_IP) ? receive(skb, FAMILY_V4) : receive(skb, FAMILY_V6);
}

static __always_inline int send(struct __sk_buff *skb, const __u8 family)
{
	void *frame = plain_datagram(skb, family);
	const struct node_hop *hop = frame ? find_hop(plain_daddr(frame, family), family) : NULL;
	__u32 tunnel = 0;
	int verdict;

	if (!hop || !skips_netfilter(skb, frame, family)) {
		bpf_tail_call_static(skb, &weir_exits, EXIT_OUT);
		return deliver_node(skb);
	}

	verdict = hop_to_neighbour(skb, frame, family, hop, &tunnel);
	return tunnel ? send_through_tunnel(skb, family, tunnel) : verdict;
}

/* DATAGRAM_OUT, for an allowed datagram of a pod on its way to the stack. */
SEC("tc")
int weir_datagram_out(struct __sk_buff *skb)
{
	return skb->protocol == bpf_htons(ETH_P_IP) ? send(skb, FAMILY_V4) : send(skb, FAMILY_V6);
}

char _license[] SEC("license") = "Dual BSD/GPL";
