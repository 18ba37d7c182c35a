/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* Structs shared with Go. Each has a Go twin in pkg/maps/<map> (or pkg/flow/monitor
 * for events) that a test compares with these by their BTF.
 * Addresses and ports are in network byte order where the type says __be,
 * everything else is in host byte order. No implicit padding.
 */
#pragma once
#include <linux/types.h>

enum direction { DIR_INGRESS = 0, DIR_EGRESS = 1 };

#define FAMILY_V4 1
#define FAMILY_V6 2

#define MARK_MASK 0x0f000000 /* the bits of a packet's mark that Weir uses */

/* weir_lxc: HASH. A local endpoint (or, flagged, an address of the node) by its address. */
struct endpoint_key {
	union {
		__be32 ip4;
		__be32 ip6[4];
	};
	__u8 family;
	__u8 pad[3];
};

struct endpoint_info {
	__u32 ifindex;         /* host side of the veth */
	__u32 identity;        /* who */
	__u32 prefix_identity; /* where; 0 if no prefix selector covers the address */
	__u16 id;              /* endpoint id, index into weir_epconfig */
	__u8 pad0[2];
	__u8 mac[6];           /* inside the pod, as it was made; frames go to the one in endpoint_config */
	__u8 pad1[2];
	__u8 node_mac[6];      /* host side */
	__u8 pad2[2];
};

/* weir_epconfig: ARRAY, BPF_F_MMAPABLE, by endpoint id. */
struct endpoint_config {
	__u64 policy;       /* low half: policy slot; high half: policy revision. Written in one aligned store. 0: nothing allowed */
	__u64 first_packet; /* bpf_ktime_get_boot_ns of the first packet from the pod; written by the program */
	__u16 flags; /* CONFIG_* */
	__u8 mac[6]; /* of the pod's link: as it was made, then that of the last frame with an address of the pod; written by the program */
	/* Where packets to the pod go, as in weir_lxc: whoever has the id from elsewhere
	 * compares the address, and needs no lookup there. 0: not exposed. */
	__u32 ifindex;
	__be32 ip4;
	__be32 ip6[4];
	__u8 node_mac[6];
	__u8 room[2]; /* 0; agents keep what they do not know */
	/* prefix identity << 32 | identity, if weir_lxc has the same for both addresses above;
	 * otherwise 0. Written in one aligned store. */
	__u64 identities;
};
#define CONFIG_AUDIT (1u << 0) /* what a rule denies is let through and told of */
#define CONFIG_QUIET (1u << 1) /* what a rule allows is not told of */
#define NODE_CONFIG 0 /* no endpoint has this id; its flags hold for the whole node */
#define CONFIG_FILTERED (1u << 7) /* only of NODE_CONFIG: see filtered.h */
#define CONFIG_HOST (1u << 13) /* only of NODE_CONFIG: a host policy selects the node; see bpf_host.c */
#define CONFIG_REJECT (1u << 14) /* only of NODE_CONFIG: a pod's denied packet is answered */
#define CONFIG_LIMITED (1u << 15) /* weir_bandwidth has a limit for the endpoint; not a setting */

/* inner map of weir_policy: LPM_TRIE. prefixlen counts the bits after itself:
 * 40 any protocol, 48 any port, 48 + n for a port prefix of n bits. */
struct policy_key {
	__u32 prefixlen;
	__u32 identity; /* 0: any peer */
	__u8 direction; /* enum direction; above bit 0 the stage, see policy.h */
	__u8 protocol;
	__be16 port;
};

struct policy_entry {
	__u64 order;       /* precedence << 32 | ~rank: the bigger one decides */
	__u32 rule;
	__be16 l7;       /* not 0: the line redirects to the proxy, with this L7 set */
	__u8 deny;       /* also of a line that passes or redirects, for programs that cannot do that */
	__u8 pass;       /* not 0: the stage that decides instead */
	__u64 judged;    /* packets that this line decided or passed on; written by the program */
};

/* weir_ipcache: LPM_TRIE. prefixlen = 32 + bits of the address that count. */
struct ipcache_key {
	__u32 prefixlen;
	__u8 family;
	__u8 pad[3];
	union {
		__be32 ip4;
		__be32 ip6[4];
	};
};

struct ipcache_entry {
	__u32 identity;
	__u32 prefix_identity; /* 0 if none, or the same as identity for an outside address */
};

/* weir_nodes: LPM_TRIE, by struct ipcache_key. The neighbour that has a pod prefix; see bypass.h. */
struct node_hop {
	__u32 ifindex; /* of the uplink */
	__be32 via[4]; /* its address; IPv4 in the first word */
	__u8 mac[6];
	__u16 tunnel; /* 1: the uplink is the tunnel's device */
};

/* weir_tunnels: LPM_TRIE, by struct ipcache_key. The node that has a pod prefix or an address. */
struct tunnel_peer {
	__be32 ip4; /* 0: it has none */
	__be32 ip6[4];
	union {
		__be32 local[4]; /* the outer source of packets to it; IPv4 in the first word */
		struct {         /* with IPv4: see vxlan.h */
			__be32 local4;
			__u32 uplink; /* the Ethernet device that should lead to it; 0: none */
			__be16 port;
			__u8 skip_device; /* 1: the segments of pods may skip the tunnel's device */
		};
	};
	__u16 family;    /* of their outer header */
	__u8 shared;     /* 1: this node's identity numbers are those of the shared store */
	__u8 store;      /* the kind of that store: 0 etcd, 1 the API server */
};

/* weir_ct4, weir_ct6: LRU_HASH. Both directions of a flow share one entry: the
 * smaller address (then port) is side 0, compared as on the wire. An ICMP echo
 * has its identifier as the requester's port and 0 as the responder's; other
 * ICMP messages have their type as both ports; protocols without ports have 0. */
struct ct4_key {
	__be32 addr[2];
	__be16 port[2];
	__u8 protocol;
	__u8 leg; /* enum leg */
	__u8 pad[2];
};

struct ct6_key {
	__be32 addr[2][4];
	__be16 port[2];
	__u8 protocol;
	__u8 leg; /* enum leg */
	__u8 pad[2];
};

/* A proxied flow is two connections; see legs.h. LEG_ROUTED is a flow through a router pod. */
enum leg { LEG_DIRECT = 0, LEG_CLIENT = 1, LEG_SERVER = 2, LEG_ROUTED = 3 };

struct ct_entry {
	__u64 packets;     /* both directions */
	__u64 bytes;
	__u32 expires;     /* seconds of CLOCK_MONOTONIC */
	__u32 flags;       /* CT_* */
	__u32 egress_revision;  /* policy revision of the initiator's endpoint; 0: not a local endpoint */
	__u32 ingress_revision; /* policy revision of the responder's endpoint; 0: not a local endpoint */
	__u32 egress_rule;
	__u32 ingress_rule;
	__u16 endpoint[2]; /* ids of initiator and responder, as a hint: compare the address; 0: not known, or no local endpoint */
	__u32 named;       /* the responder's identity if it came from weir_podnames, else 0 */
	__u32 opened;      /* seconds of CLOCK_MONOTONIC; 0: not known */
	__u16 service;     /* 0 */
	__u16 kinds;       /* 0 */
};
#define CT_INITIATOR_1   (1u << 0) /* side 1 opened the flow (else side 0) */
#define CT_SEEN_REPLY    (1u << 1)
#define CT_CLOSING_INIT  (1u << 2) /* FIN or RST seen from the initiator */
#define CT_CLOSING_RESP  (1u << 3)
#define CT_CLOSING       (CT_CLOSING_INIT | CT_CLOSING_RESP)
#define CT_ESTABLISHED   (1u << 4) /* a TCP segment other than SYN was seen */
#define CT_STACK         (1u << 7) /* the initiator's last packet passed the node's stack, which may have translated it: so do the answers */
#define CT_SERVICE       (1u << 8) /* the initiator's last packet went to a frontend: the answers are translated back */
#define CT_PRESUMED      (1u << 9) /* the responder is a frontend that kube-proxy translates; see adopted.h */
#define CT_EXEMPT        (1u << 10) /* kube-proxy has hidden the initiator, so the flow is not judged */
#define CT_OUTSIDE       (1u << 11) /* the initiator is no local pod, and its packets came here by a device */
#define FLOW_UNPROTECTED (1u << 12) /* also of a nat_flow: a TCP connection that got no backup; see backup.h */
#define CT_FORWARDED     (1u << 13) /* a packet of the initiator had ORIGIN_FORWARDED */
#define CT_BY_CLIENT     (1u << 14) /* it was judged by the address in a record of clients.h */

/* struct ct_entry of layout 1; programs of agents of then go by a table of these. */
struct ct_entry_1 {
	__u64 packets;
	__u64 bytes;
	__u32 expires;
	__u32 flags; /* as in ct_entry, but CT1_OUTSIDE */
	__u32 egress_revision;
	__u32 ingress_revision;
	__u32 egress_rule;
	__u32 ingress_rule;
};
#define CT1_OUTSIDE      (1u << 5)

/* weir_rows: LRU_HASH. The proxy's view of a proxied flow. In each array the client comes
 * first and the server second. */
struct row_key {
	__be32 addr[2][4];
	__be16 port[2];
	__u8 protocol;
	__u8 family;
	__u8 pad[2];
};

struct flow_row {
	__u32 identity[2];
	__u32 revision[2]; /* as in the conntrack entry; both 0: denied */
	__u16 sets[2][2];  /* a request must match one L7 set of each end that has any */
	__u16 endpoint[2];
	__u8 audit[2];
	__u8 pad[2];
};
#define L7_EVERYTHING 0xffff /* the set that all requests match */

/* weir_frag: LRU_HASH. What a datagram's first fragment says of its transport
 * header. protocol is 0 for IPv6, whose fragments are matched without it. */
struct frag_key {
	__be32 saddr[4];
	__be32 daddr[4];
	__be32 id;
	__u8 protocol;
	__u8 family;
	__u8 pad[2];
};

struct frag_entry {
	__be16 sport; /* as in a conntrack key */
	__be16 dport;
	__u8 protocol;
	__u8 icmp_type;
	__u16 headers; /* IPv6: the bytes of the fragmented part that policy has read */
};

/* A frontend, a backend or a client of a Service. */
struct lb_addr {
	__be32 addr[4]; /* IPv4 in the first word, the others 0 */
	__be16 port;
	__u8 protocol;
	__u8 family;
};

/* weir_services: HASH, by the frontend. */
struct lb_service {
	__u64 run;      /* names one list of backends, which never changes */
	__u32 count;    /* of the backends */
	__u32 affinity; /* seconds for which a client keeps its backend; 0: it does not. Above them, LISTED_* of runs.h */
	__u64 owner;    /* hash of the Service's namespace and name; only the agent reads it */
};

/* weir_backends: HASH, to struct lb_addr. A run is sorted by address, then by port. */
struct lb_backend_key {
	__u64 run;
	__u32 index;
	struct lb_addr frontend;
};

/* inner maps of weir_svcflows and weir_hairpins: LRU_HASH, written only by the programs. */
enum lb_kind {
	LB_FORWARD = 0,  /* client and frontend to the backend */
	LB_REVERSE = 1,  /* client and backend to the frontend */
	LB_AFFINITY = 2, /* client with port 0 and frontend to the backend */
	LB_CALLED = 16,  /* client with port 0 and backend to a frontend, without a backup; see called.h */
	LB_CLIENT = 17,  /* forwarded client and backend to the client's own address; see clients.h */
};

struct lb_flow_key {
	struct lb_addr client;
	struct lb_addr peer;
	__u32 kind; /* enum lb_kind */
};

struct lb_flow {
	struct lb_addr to;
	__u32 used; /* of LB_AFFINITY: seconds of CLOCK_MONOTONIC at the last new flow; of LB_CLIENT: its label; else the other port of tuples.h, or 0 */
};

/* weir_sockpeers: LRU_HASH, by the cookie of a socket that is connected to a frontend. */
struct sock_peer {
	struct lb_addr frontend;
	struct lb_addr backend;
};

/* weir_sockflows: LRU_HASH, to struct lb_flow. Like lb_flow_key, with a socket as the client. */
struct sock_flow_key {
	__u64 cookie; /* 0 for LB_AFFINITY: the whole node is one client */
	struct lb_addr peer;
	__u32 kind; /* enum lb_kind */
};

/* weir_clients: LPM_TRIE. prefixlen = 160 + bits of the client's address that count. */
struct client_key {
	__u32 prefixlen;
	struct lb_addr frontend;
	__be32 client[4];
};

/* weir_nat: LRU_HASH, written by the programs; see nat.h. A key of a fragment has its id as the ports. */
struct nat_key {
	struct lb_addr src;
	struct lb_addr dst;
	__u32 hook; /* enum direction */
};

struct nat_flow {
	struct lb_addr client;
	struct lb_addr frontend;
	struct lb_addr backend;
	struct lb_addr source; /* that the backend sees; all 0: it sees the client */
	__u32 expires;         /* seconds of CLOCK_MONOTONIC */
	__u32 checked;         /* likewise: when the flow was last compared with its frontend */
	__u32 flags;           /* NAT_* */
};
#define NAT_ESTABLISHED (1u << 0) /* TCP: the backend has answered, and a segment other than SYN and RST was seen */
#define NAT_RESET       (1u << 1) /* until the backend goes on, which shows that it took no such reset */
#define NAT_CLIENT_FIN  (1u << 2)
#define NAT_BACKEND_FIN (1u << 3)
#define NAT_FINS        (NAT_CLIENT_FIN | NAT_BACKEND_FIN)
#define NAT_OF_NODE     (1u << 4) /* the node's stack began it, and it is not translated */
#define NAT_ANSWERED    (1u << 5) /* the backend has sent a packet other than RST */
#define NAT_DIRECT      (1u << 6) /* it is handed over to the node of its backend; see handover.h */
#define NAT_MOVED_SHIFT 16        /* the bits from here on have the port to which the client's has moved, in host order; 0: none */

/* weir_natsources: ARRAY. The addresses that backends on other hosts see; 0: there is none. */
struct nat_sources {
	__be32 pods[4];
	__be32 node[4]; /* for backends that are no pods */
};

/* weir_exitconfig: ARRAY of one element; see bpf_outside.c. */
struct exit_config {
	__u32 tcp_timeout; /* netfilter's, of an established connection; milliseconds */
	__u32 udp_timeout; /* likewise, of a stream */
	__u32 bypass;      /* BYPASS_*; 0: no outside client bypasses the stack */
};
#define BYPASS_OPEN 1 /* only the connections that have begun so, until the agent has told netfilter of them */
#define BYPASS_ALL  2

/* weir_metrics: PERCPU_ARRAY, index = reason << 1 | direction; reason 0 counts forwarded packets. */
struct metrics_entry {
	__u64 packets;
	__u64 bytes;
};

/* weir_shares: PERCPU_ARRAY, index = endpoint << 1 | 1 for drops: what packets of
 * one endpoint's programs may tell of in a window of time. */
struct event_share {
	__u64 window;   /* number of the window */
	__u64 told;     /* in this window */
	__u64 left_out; /* in all windows */
};

/* weir_bandwidth: ARRAY, BPF_F_MMAPABLE, index = endpoint << 1 | direction: a token
 * bucket. */
struct bandwidth {
	__u64 rate;  /* bits of a second; 0: no limit */
	__u64 burst; /* that a bucket at rest holds, in ns at the rate */
	__u64 next;  /* ns of CLOCK_MONOTONIC at which all that passed is paid for; written by the program */
	__u64 told;  /* ns of CLOCK_MONOTONIC of the last drop that was told of; written by the program */
};

/* weir_events: RINGBUF. One fixed record. That of EVENT_DNS_ANSWER is followed by its message; see dnswatch.h. */
enum event_type { EVENT_DROP = 1, EVENT_VERDICT = 2, EVENT_AUDIT = 3, EVENT_DNS_ANSWER = 53 };
#define EVENT_VERSION 1
#define EVENT_REPLY     0x01 /* a dropped packet went to the initiator */
#define EVENT_PROXIED   0x02 /* the verdict redirects, or the dropped packet is of a proxied flow */
#define EVENT_UPSTREAM  0x04 /* the dropped packet was between the proxy and the server */
#define EVENT_MIDSTREAM 0x08 /* TCP without a SYN */
#define EVENT_PRESUMED  0x10 /* kube-proxy chooses the backend; the destination is the one that enforcement would choose */
#define EVENT_SEVERAL   0x20 /* with EVENT_PRESUMED: the Service has other backends too */
#define EVENT_SERVICE   0x80 /* the packet was sent to a frontend */

struct event {
	__u64 timestamp;   /* CLOCK_BOOTTIME, ns */
	__u8 type;         /* enum event_type */
	__u8 reason;       /* drop reason; 0 for an allow verdict; of an audit what it would be */
	__u8 direction;    /* enum direction */
	__u8 family;       /* FAMILY_* ; 0 if the packet was not IP */
	__u16 endpoint;    /* id of the endpoint whose policy or program decided */
	__u8 protocol;
	__u8 tcp_flags;
	__be16 sport;      /* ICMP: type << 8 | code in dport, identifier in sport */
	__be16 dport;
	__u32 length;      /* bytes of the packet from the network header on */
	__u32 src_identity;
	__u32 dst_identity;
	__u32 src_prefix_identity;
	__u32 dst_prefix_identity;
	__u32 rule;        /* number of the deciding rule; 0: none */
	__u32 revision;    /* policy revision that decided */
	__u32 ifindex;
	__u8 version;      /* 0 had only the flag EVENT_SERVICE; a later version may be longer */
	__u8 flags;        /* EVENT_REPLY and the others above */
	__u16 l7;          /* the L7 set of a verdict that redirects, else 0 */
	__be32 saddr[4];   /* IPv4 in the first word */
	__be32 daddr[4];
};

#include "backup_types.h"
#include "names_types.h"
