// SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause)
//go:build ignore

/* Finds the address of an outside client that kube-proxy forwards, for policy; see clients.h.
 *
 * Netfilter has replaced the source before any program sees the packet, so only its entry still has
 * that address. The programs of pods and of the tunnel jump here through weir_forwarding. These drop nothing.
 */
#include "lib/labels.h"
#include "lib/nfconn.h"

/* Sets *client to the source that the packet had before netfilter translated it. It stays empty if
 * netfilter does not know the packet. Returns whether the connection has been answered. */
static __always_inline bool find_origin(struct __sk_buff *skb, const struct packet *p, const __u8 family, struct lb_addr *client)
{
	struct bpf_ct_opts options = { .netns_id = BPF_F_CURRENT_NETNS, .l4proto = p->protocol };
	const int words = address_words(family);
	struct bpf_sock_tuple answer;
	word32 *word = (word32 *)&answer;
	struct nf_conn *ct;
	bool answered;

	for (int i = 0; i < words; i++) {
		word[i] = p->daddr[i];
		word[words + i] = p->saddr[i];
	}
	word[2 * words] = p->dport | (__u32)p->sport << 16;
	ct = bpf_skb_ct_lookup(skb, &answer, 4 * (2 * words + 1), &options, sizeof(options));
	if (!ct)
		return false;

	if (options.dir) {
		for (int i = 0; i < words; i++)
			client->addr[i] = ct->tuplehash[0].tuple.src.u3.all[i];
		client->family = family;
	}
	answered = ct->status & IPS_SEEN_REPLY;
	bpf_ct_release(ct);
	return answered;
}

static __always_inline bool read_origin(struct __sk_buff *skb, const struct packet *p, struct lb_addr *client)
{
	return p->family == FAMILY_V4 ? find_origin(skb, p, FAMILY_V4, client) : find_origin(skb, p, FAMILY_V6, client);
}

/* FORWARDING_TO_POD, for the first packet of a connection. It then enters the pod's hook again, without its mark. */
SEC("tc")
int weir_note_client(struct __sk_buff *skb)
{
	struct lb_addr client = {};
	struct packet p = {};

	if (needs_label(skb, &p)) {
		read_origin(skb, &p, &client);
		record_client(&p, &client);
	}
	skb->mark &= ~MARK_MASK;
	return bpf_redirect(skb->ifindex, 0);
}

/* FORWARDING_TO_TUNNEL. The frame is ready for the device. */
SEC("tc")
int weir_tell_client(struct __sk_buff *skb)
{
	struct lb_addr client = {};
	struct packet p = {};
	bool answered;

	if (!needs_label(skb, &p))
		return TC_ACT_UNSPEC;
	answered = read_origin(skb, &p, &client);
	if (client.family)
		send_label(skb, &client, answered && p.protocol == IPPROTO_UDP);
	return TC_ACT_UNSPEC;
}

char _license[] SEC("license") = "Dual BSD/GPL";
