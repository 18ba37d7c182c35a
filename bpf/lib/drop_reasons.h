/* SPDX-License-Identifier: (GPL-2.0-only OR BSD-2-Clause) */
/* The single list of reasons for which a packet is dropped. pkg/flow/drop is
 * generated from it: go generate ./pkg/flow/drop
 * X(name, number, short name, what happened, what to try next)
 * Events, metrics and tools use the numbers, so a number never gets a new meaning. 0 means "not dropped" and 255 counts lost events.
 */
#pragma once

#define DROP_REASONS(X) \
	X(INVALID_SOURCE, 132, "invalid-source", "The pod used a source address that is not its own, or a MAC address that no link can have", "Compare the address in the pod with `weir endpoint get`. A pod that forwards must masquerade, or be named in `router-pods`.") \
	X(POLICY, 133, "policy-default-deny", "No rule allows the connection and a policy isolates the endpoint in this direction", "Run `weir why SRC DST:PORT` to see which one.") \
	X(INVALID_PACKET, 134, "invalid-packet", "The packet's headers are truncated or contradict each other", "Capture it inside the pod with tcpdump.") \
	X(UNKNOWN_L3, 139, "unknown-l3", "The frame is neither ARP nor of an IP family that is switched on", "Check the family settings of the agent.") \
	X(MISSED_TAIL_CALL, 140, "missed-tail-call", "A program that the packet needs is not loaded", "Look at `weir status` and at the agent's log for a load error.") \
	X(CT_CREATE, 155, "conntrack-create-failed", "The connection could not be recorded in the conntrack table", "Raise conntrack-entries or look at `weir bpf ct`.") \
	X(INVALID_EXTHDR, 156, "invalid-ipv6-extension", "The IPv6 extension headers are too many, out of place, truncated or of a refused type", "Capture the packet inside the pod.") \
	X(NO_SERVICE_BACKEND, 158, "no-service-backend", "The Service has no backend for this port, so the connection was refused", "`weir service get` shows the reason.") \
	X(SERVICE_COLLISION, 232, "service-collision", "Another connection has the client's port towards this backend, and no other port was free, or the packet belongs to a connection that has ended", "Use fewer connections from one client, or more backends.") \
	X(SOURCE_RANGE, 237, "outside-source-ranges", "The client's address is not in the loadBalancerSourceRanges of the Service", "`weir service get` lists them.") \
	X(NO_LOCAL_BACKEND, 238, "no-local-backend", "The Service has externalTrafficPolicy Local and no backend on this node", "Let the load balancer use the Service's healthCheckNodePort.") \
	X(SNAT_EXHAUSTED, 239, "snat-exhausted", "The node has no free source port, or no address, for one more connection to a backend on another host", "Add backends, or use externalTrafficPolicy Local.") \
	X(UNSERVED_PORT, 245, "unserved-port", "The packet is for a load balancer's address or an external IP, but no Service has its protocol and port there", "`weir service list` shows the frontends.") \
	X(PROXY_DOWN, 233, "proxy-down", "An HTTP or DNS rule needs the proxy, but it is not running, so the connection was refused", "`weir status` shows the reason.") \
	X(PROXY_LATE, 234, "proxy-late", "The connection is older than the HTTP or DNS rule that now applies to it, so it was reset", "The client's next connection goes through the proxy.") \
	X(PROXY_LEG_LOST, 235, "proxy-leg-lost", "The packet belongs to a proxied connection that has ended or was pushed out of the conntrack table", "If this is frequent, raise conntrack-entries.") \
	X(PROXY_PORT_BUSY, 236, "proxy-port-busy", "The proxy chose a source port that the client already uses for the same server", "Repeat the request.") \
	X(TUNNEL_DESTINATION, 160, "tunnel-destination", "A route leads into the tunnel, but no node has the destination", "Compare `ip route` with `weir node list`.") \
	X(TUNNEL_SOURCE, 170, "tunnel-source", "A packet from the tunnel was not sent by the node that has its inner source", "It is forged, or that node's address is new here; see `weir node list`.") \
	X(TUNNEL_IDENTITY, 171, "tunnel-identity", "A packet from the tunnel has another identity than this node knows for its source, or an invalid one", "If this lasts, see in `weir status` whether both nodes reach the shared store.") \
	X(NO_CONFIG, 165, "no-endpoint-config", "The endpoint has no configuration entry yet", "Run `weir endpoint get` and look at its state.") \
	X(FRAG_NOT_FOUND, 175, "fragment-without-first", "The first fragment of this packet was dropped, has not arrived yet, or came too long ago", "Look for another drop between the same addresses; if there is none, lower the packet size below the MTU to avoid fragments.") \
	X(FORBIDDEN_ICMP6, 176, "forbidden-icmpv6", "Router advertisements, redirects and similar ICMPv6 messages may not pass", "A pod has no reason to send them; find the sender with tcpdump.") \
	X(POLICY_DENY, 181, "policy-deny", "A deny rule matches", "Run `weir why SRC DST:PORT` to see which one.") \
	X(VLAN, 182, "vlan", "The frame carries a VLAN tag", "Remove the VLAN interface inside the pod.") \
	X(TTL, 196, "ttl-exceeded", "The TTL or hop limit is used up", "This is expected with traceroute; otherwise look for a routing loop.") \
	X(ARP, 220, "arp-not-for-gateway", "The pod sent an ARP packet that is no request for the gateway 169.254.1.1", "Only such requests are answered. Compare the pod's routes with those the CNI plugin made.") \
	X(ND, 221, "nd-not-for-gateway", "The pod solicited or announced an address that is neither the gateway fe80::1 nor its own", "Compare the pod's routes with those the CNI plugin made.") \
	X(MULTICAST, 222, "multicast", "Multicast and broadcast do not pass between pods and node", "Use unicast.") \
	X(FORBIDDEN_ICMP4, 223, "forbidden-icmpv4", "ICMP redirect, source quench and router discovery messages may not pass", "A pod has no reason to send them; find the sender with tcpdump.") \
	X(ICMP_UNRELATED, 224, "icmp-error-unrelated", "An ICMP error quotes a packet that belongs to no open connection of the receiver", "The error is forged, or the connection has ended.") \
	X(NOT_ENDPOINT, 225, "destination-not-endpoint", "The node sent the pod a packet for an address that is not the pod's", "Look for a stale route with `ip route get`. A pod that forwards must be named in `router-pods`.") \
	X(SELF, 226, "own-address", "The pod's packet to its own address left the pod", "Look at the pod's local routing table.") \
	X(PREFIX_CLOSED, 227, "prefix-closed", "There was no room in the ipcache map, or no identity number, for the prefix of the other end, so nothing may pass", "Look at `weir status`; raise ipcache-entries.") \
	X(FORGED_POD, 228, "pod-address-forged", "The packet has the address of a pod as its source, but that pod did not send it", "Find the forger or the routing loop with tcpdump on the node's interfaces.") \
	X(PARTIAL_CHECKSUM, 229, "partial-checksum", "The pod asked the node to write a checksum into a header that the policy checks", "Only an attack or a broken packet generator does this; look at the processes in the pod.") \
	X(BANDWIDTH, 230, "bandwidth", "The endpoint reached its bandwidth limit in this direction; only one such drop per second is reported", "`weir endpoint get` shows the limit, which comes from the pod's annotation or from the CNI runtime.") \
	X(IDENTITY_UNKNOWN, 231, "identity-unknown", "The other end is in the pod prefix of another node, but its pod is not known yet, so the policy cannot judge it", "If this lasts, check spec.nodeName and status.podIPs of its Pod object.")

enum drop_reason {
#define X(name, number, ...) DROP_##name = number,
	DROP_REASONS(X)
#undef X
	DROP_EVENT_LEFT_OUT = 254, /* not a drop: an endpoint sent more events than its share; index into weir_metrics */
	DROP_EVENT_LOST = 255, /* not a drop: there was no room for an event in the ring; index into weir_metrics */
};
