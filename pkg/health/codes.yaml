# What each warning of "weir status" means. "go generate ./test/docs" writes the tables of docs/troubleshooting.md from this file,
# and fails unless it has exactly the codes of the Go source. The texts are Markdown, with links relative to docs/.

- subject: Policies and their sources
  warnings:
    - code: source-held
      cause: A policy is [enforced in part](node.md#policies-that-are-enforced-in-part), or its [last good version](node.md#policies-and-files) applies.
      next: Correct it. `kubectl describe` on a policy shows the mistake.
    - code: source-duplicate
      cause: Two files define one object. The first by name counts.
      next: Remove one definition.
    - code: source-recipe
      cause: A subdirectory is a chart or a kustomization, and is not read.
      next: Render it into a file.
    - code: source-kind
      cause: Objects of an unknown kind are skipped.
      next: Move them out of `source-dir`.
    - code: source-unkept
      cause: Changes of files cannot be stored, so they do not apply.
      next: Free space in `data-dir`.
    - code: cidrs-pending
      cause: A change waits until the kernel has its new CIDRs.
      next: If it stays, see the other warnings.
    - code: source-lost
      cause: No copy of an object that was in force can be read.
      next: Restore its file, or apply or delete the policy.
    - code: source-below
      cause: Subdirectories of the source do not count yet.
      next: Check them, then follow the warning.
    - code: unknown-names
      cause: A policy refers to an object that does not exist.
      next: Add the object, or correct the name.
    - code: port-names
      cause: No pod has the port name of a rule.
      next: Name the port, or use its number.
    - code: not-taken
      cause: A field of an object is ignored, such as the address of a [replaced machine](cluster.md#a-replaced-machine).
      next: Correct the field that the warning names, or delete the former Node.
    - code: pod-address
      cause: A Pod object has an impossible address, or that of another pod.
      next: Correct `status.podIPs`.
    - code: no-labels
      cause: A pod has no labels, so its traffic is denied.
      next: Add its Pod object to `source-dir`.
    - code: identity-labels
      cause: A file waits, because pods cannot get the [new identities](policy.md#labels-that-make-identities) that a policy needs.
      next: Remove the cause that the warning names.
    - code: audit
      cause: A pod is in audit mode, so its policies drop nothing.
      next: Run the command in the warning.
    - code: allow-all
      cause: The [emergency switch](enforcement.md#switch-enforcement-off-in-an-emergency) is on.
      next: Run the command in the warning.
    - code: enforcement
      cause: A pod has a weaker [mode](policy.md#modes) than its node.
      next: Run the command in the warning.

- subject: The API server
  warnings:
    - code: kubernetes-away
      cause: The API server cannot be read.
      next: Check the server and the credentials; see [faults](node.md#when-the-api-server-fails).
    - code: kubernetes-unread
      cause: One kind cannot be read from the API server.
      next: Give the agent its [RBAC permissions](node.md#permissions-of-the-agent), install the CRD, or repair a stuck proxy.
    - code: kubernetes-unannounced
      cause: The agent cannot write its WeirNode.
      next: Start the operator with `--own-kinds`, and apply the chart's RBAC rules again.
    - code: kubernetes-ungranted
      cause: The node uses its former pod CIDRs, and the operator cannot grant it any.
      next: Correct the WeirPool as the warning says.
    - code: kubernetes-slow
      cause: The API server [answers slowly](node.md#when-the-api-server-fails).
      next: Check the load of the server and of the node.
    - code: kubernetes-crds
      cause: The API server lacks CRDs of `cilium.io`.
      next: Start the [operator](operator.md), or read its log.
    - code: kubernetes-missing
      cause: Policies vanished from the API server, and are held for a while.
      next: Apply them again, or run `weir source accept kubernetes`.
    - code: kubernetes-unrenewed
      cause: The operator does not [publish the pods](cluster.md#which-pods-an-agent-reads) that no node does.
      next: Start the [operator](operator.md), or read its log.

- subject: Pods
  warnings:
    - code: not-ready
      cause: An endpoint has not become ready for 5 s.
      next: Read `weir endpoint log ID`.
    - code: pod-link
      cause: The link of a pod, its programs or its route cannot be restored.
      next: Remove the cause that the warning names, or recreate the pod.
    - code: foreign-program
      cause: Another program gets a pod's packets before Weir, and can let them bypass policy.
      next: Find its owner with `bpftool net show`.
    - code: pod-unmanaged
      cause: Another plugin connected a pod, so its policies are not enforced.
      next: Run `weir check unmanaged --restart`; see [migration](migrate.md). In chained mode, the warning says why the pod was not adopted.
    - code: pod-outside-pool
      cause: A pod has an address from a former prefix of its node, so other nodes cannot reach it.
      next: Recreate the pod, or run `weir check unmanaged --restart`.
    - code: pool-exhausted
      cause: New pods get no address.
      next: Remove the sandboxes that the warning names, or enlarge the pool.
    - code: address-conflict
      cause: A pod has the address of a node or a router.
      next: Recreate the pod.
    - code: orphan-link
      cause: The agent could not restore a pod's endpoint at its start, so the pod keeps its former policy.
      next: Recreate the pod, or follow the warning.
    - code: leases
      cause: The agent could not lease the addresses of a running pod at its start.
      next: Recreate the pod.
    - code: identity-numbers
      cause: The agent could not reserve the identity number of a running pod at its start.
      next: Recreate the pod.
    - code: bandwidth
      cause: A pod's [bandwidth limit](node.md#bandwidth) cannot be read.
      next: Correct the annotation.
    - code: bandwidth-plugin
      cause: The CNI plugin `bandwidth` is [chained after Weir](node.md#bandwidth).
      next: Remove the plugin.
    - code: router-pod
      cause: A prefix of a router pod is [not routed](cluster.md#vpn-clients-and-router-pods).
      next: Remove the named cause, or change `router-pods`.

- subject: The node
  warnings:
    - code: old-kernel
      cause: The kernel [cannot enforce everything](security.md#older-kernels).
      next: Boot a newer one, if you need what the warning names.
    - code: outside-traffic
      cause: The setting `outside-traffic` is not in force, because the node [must keep to the stack](services.md#when-a-node-keeps-to-the-stack).
      next: Remove the cause that the warning names, or set `stack`.
    - code: programs-refused
      cause: The kernel refuses the agent's programs.
      next: Run `weir-agent preflight`, and read the log.
    - code: programs-missing
      cause: Packets were dropped because a program is missing in the kernel.
      next: The agent restores it. Restart the agent if the warning stays.
    - code: node-setup
      cause: A setting of the node cannot be written.
      next: Read the log; the agent tries again.
    - code: put-back
      cause: Another program changed the node's setup, and the agent restored it.
      next: "[Find that program](#changes-that-the-agent-puts-back)."
    - code: lost-route
      cause: The node lost its default route.
      next: Check `ip route` and the uplink.
    - code: packet-filter
      cause: Weir cannot open a firewall that drops forwarded packets.
      next: Follow the warning.
    - code: host-software
      cause: A network manager, firewall, security module or kube-proxy may disturb Weir.
      next: Run the command in the warning; `weir-agent preflight` checks again.
    - code: cni-shadowed
      cause: Another plugin's configuration sorts before Weir's, so new pods use it.
      next: Remove it, or set `cni-exclusive`.
    - code: pool-overlap
      cause: A pool overlaps the network of one of the node's links.
      next: Choose another pool.
    - code: set-aside
      cause: A damaged state file was set aside and replaced.
      next: Look at the old file, then remove it.
    - code: map-set-aside
      cause: An unknown BPF map was set aside and replaced.
      next: Look at the old map, then remove it.
    - code: keeps-dropping
      cause: Weir keeps dropping packets that [no policy denies](#drops-that-no-policy-asked-for).
      next: The warning has an example and the next step.

- subject: Tables and memory
  warnings:
    - code: policy-map
      cause: A pod's policy does not [fit its map](node.md#something-is-full).
      next: Raise `policy-entries`, and restart the agent.
    - code: policy-too-large
      cause: The CIDRs or DNS names of a namespace [do not fit](node.md#something-is-full).
      next: Put them into fewer rules, or raise the limits.
    - code: ipcache
      cause: The kernel's map of addresses and CIDRs cannot be written.
      next: Read the log; the agent tries again.
    - code: connections
      cause: The connection table is [too full](node.md#something-is-full) to protect all open connections.
      next: Raise `conntrack-entries`, and restart the agent.
    - code: connections-pushed-out
      cause: Open connections were evicted in the last ten minutes, because their client or server holds [more than its share](node.md#something-is-full).
      next: Let the named client hold fewer, or raise `conntrack-entries` and restart the agent.
    - code: allowed-dropped
      cause: Allowed packets were dropped in the last minute for lack of source ports or of room.
      next: Follow the advice for the named reason.
    - code: events
      cause: Events were lost, because the kernel's queue was [full](node.md#something-is-full).
      next: Raise `event-buffer`, and restart the agent.
    - code: map-size
      cause: The new size of a map is not in force yet.
      next: Restart the agent.
    - code: memory-limit
      cause: The agent and its BPF maps are close to its memory limit.
      next: Raise the limit; see [Sizing](cluster.md#sizing).

- subject: HTTP, DNS and TLS rules
  warnings:
    - code: proxy
      cause: "`weir-proxy` is missing, stuck or rejects the policy."
      next: Read `proxy.log` in the run directory, or the log of its container.
    - code: proxy-problem
      cause: The proxy met a limit, an untrusted DNS server or a full volume in the last five minutes.
      next: The warning names the next step.
    - code: names
      cause: DNS names did not get their identities, or the proxy did not take them.
      next: Remove the cause that the warning names; see `weir fqdn list`.
    - code: parser-conflict
      cause: Rules for two of HTTP, DNS and TLS match the same peer and port, which is then denied.
      next: Give the rules different ports or peers.

- subject: Host policy
  warnings:
    - code: host-policy
      cause: The programs, the policy or the record of host policy cannot be written.
      next: Remove the cause that the warning names.
    - code: host-policy-off
      cause: A [host policy](host-policy.md) of a file, or one that was stored earlier, is not enforced.
      next: Delete it, or set `host-policy` on [a kernel that supports it](security.md#older-kernels).
    - code: host-policy-audit
      cause: The host policy reports its denials, but drops nothing.
      next: Wait for the end of the grace period, or set `host-policy` to `enforce`.
    - code: host-policy-stored
      cause: The host policy from [before the reboot](host-policy.md#after-a-reboot) applies, or cannot be used.
      next: Bring the API server back.
    - code: host-policy-labels
      cause: A host policy selects by labels, but this node has no Node object.
      next: Add it, or correct `node-name`.

- subject: Services and load balancers
  warnings:
    - code: service-incomplete
      cause: A part of a [Service](services.md) is refused or not supported.
      next: "`weir service get` names it."
    - code: service-missed
      cause: The agent had missed a change of a Service, and its [regular comparison](services.md) has repaired that.
      next: Report the bug, with the archive of `weir sysdump`.
    - code: service-maps
      cause: Services cannot be written to the kernel, usually because a map is full.
      next: Use fewer Services or backends.
    - code: socket-hooks
      cause: Some or all processes of the node cannot use cluster IPs.
      next: Mount cgroup v2, and check `--cgroup-root`; see [Services](services.md).
    - code: forwarded-clients
      cause: A backend's policy asks for the addresses of outside clients, so it denies those that [a node forwards](policy.md#peers-that-a-node-cannot-identify).
      next: "Set `externalTrafficPolicy: Local`."
    - code: clients-as-nodes
      cause: Without nftables, the outside clients of kube-proxy count as nodes.
      next: Load the modules that the warning names.
    - code: port-range
      cause: The node's sockets may choose ports of [forwarded clients](services.md#the-address-that-a-backend-sees), so its host policy takes these clients for nodes.
      next: Run the command in the warning, and make the setting permanent.
    - code: health-check-port
      cause: The node cannot answer the [health checks](services.md#health-checks) of load balancers.
      next: Stop the process that has the port.
    - code: speaker
      cause: The speaker does not run, cannot reach a router or other speakers, or has refused an object; or a node is [cut off or outdated](load-balancers.md#failures).
      next: Follow the message; see [load balancer addresses](load-balancers.md#finding-faults).
    - code: egress-gateway
      cause: An egress policy has no gateway, the gateway lacks its address or route or does not answer, or the kernel refuses the rules. The packets are dropped. It also names an open IP family, a shared address, and an ambiguous source.
      next: Follow the message; see [failures of egress gateways](egress.md#failures).
    - code: egress-connections
      cause: The agent cannot remove connections whose egress address has changed, so they hang.
      next: Load the kernel module `nf_conntrack_netlink`.
    - code: egress-ports
      cause: The source ports of an egress address for one destination have run out, so the gateway drops new flows.
      next: Let the pods reuse their connections, or give the policy several `egressGateways`.
    - code: egress-off
      cause: The cluster has egress gateway policies, but the feature is off.
      next: Set `egressGateway.enabled`, or delete the policies.
    - code: egress-failover
      cause: The node's speaker names no gateway for an egress policy with failover, or two policies move one address among different nodes.
      next: Follow the message; see [failover of egress gateways](egress.md#failover).
    - code: ingress-pods
      cause: An entry of that setting matches no pod, or only pods with `hostNetwork`.
      next: Start [the gateway](migrate.md#another-gateway), or correct the entry.

- subject: Chained mode
  warnings:
    - code: pod-without-add
      cause: A pod started without `weir-cni`, and was open until it was adopted.
      next: If all new pods do so, look for `cni-folders`, or set `cni-merged-copy`.
    - code: adoption-unfinished
      cause: The links or connections of running pods cannot be read, so they may stay in audit.
      next: Remove the cause that the warning names; the agent keeps trying.
    - code: chained-mode
      cause: A pod could not be brought to the mode of its namespace.
      next: Remove the cause that the warning names, or recreate the pod.
    - code: chained-namespace
      cause: A namespace in `chained-enforce-namespaces` does not exist, or the label `weir.dev/enforce` is neither `true` nor `false`.
      next: Correct the name or the label, or create the namespace.
    - code: pod-cidrs
      cause: Pods have addresses outside the known [pod CIDRs](chained.md#pod-cidrs), or the setting `pod-cidrs` is ignored.
      next: Give `pod-cidrs` only CIDRs that nothing but pods can use.
    - code: cni-folders
      cause: The runtime would not find `weir-cni` or its file; see [the effects](chained.md#if-weir-fails).
      next: Set the value that the warning names.
    - code: interface-unwatched
      cause: An enforced pod has a way out on which no policy holds.
      next: See [the limits](chained.md#limits).
    - code: service-masquerading
      cause: kube-proxy hides pods from their backends.
      next: Turn `masqueradeAll` off, or accept [the effects](chained.md#if-kube-proxy-masquerades-pods).

- subject: Other nodes and encryption
  warnings:
    - code: node-unreachable
      cause: The pods of another node have no route, or the node does not answer.
      next: "`weir node list`; see [routing](cluster.md)."
    - code: node-probe
      cause: Another node does not answer all [probes](cluster.md#probes).
      next: "`weir node probes` shows the path and the kind of fault."
    - code: node-prefix
      cause: A pod CIDR overlaps with other addresses, or a pool is missing in the Node object.
      next: Correct `spec.podCIDRs`.
    - code: node-sources
      cause: Packets of another node's pods come from an [unknown MAC or link](cluster.md#forged-sources), and that node answers no ping.
      next: "Allow pings from pods to the node, or set `strict-sources: false`."
    - code: tunnel
      cause: The VXLAN device cannot be set up, often because its port is taken.
      next: Follow the warning; see [the tunnel](cluster.md#the-tunnel).
    - code: tunnel-port
      cause: The node's firewall refuses the rule for the tunnel, and no packet has arrived through it.
      next: Open [the port](cluster.md#choose-native-routing-or-vxlan) yourself.
    - code: node-calls
      cause: Open [calls of pods to other nodes](cluster.md#calls-from-pods-to-nodes) should end, but netfilter's connections cannot be changed.
      next: Load the kernel module `nf_conntrack_netlink`.
    - code: encryption
      cause: A WireGuard device, its routes or a key file cannot be written.
      next: Follow the warning; see [the requirements](encryption.md#requirements).
    - code: encryption-closed
      cause: Paths to other nodes carry no packets, because a key or a handshake is missing.
      next: "`weir encryption status` gives [the reason](encryption.md#see-what-is-encrypted) for each."
    - code: encryption-plain
      cause: "With `encryption: migrate`, some paths are not encrypted yet."
      next: Finish [the rollout](encryption.md#a-running-cluster).
    - code: encryption-rotation
      cause: A rotation of the keys waits for other nodes.
      next: Start their agents, or allow both UDP ports.
    - code: encryption-store
      cause: Public keys cannot be read or written, or have vanished. The known ones stay in force.
      next: Check [their store](encryption.md#keys).

- subject: Cluster mesh
  warnings:
    - code: mesh-stale
      cause: The copies of a peer are [not up to date](mesh.md#the-importer), or the peer has not joined back.
      next: "`weir mesh status` shows why. Check that the operator runs."
    - code: mesh-silent
      cause: The nodes of a peer have stopped answering on the path of the pods.
      next: Check the peer, and the network between the clusters.
    - code: mesh-unproved
      cause: Nodes of a peer do not answer this node on the path of the pods, so their backends are its last resort.
      next: Check those nodes, and the ports and routes between them and this one.
    - code: mesh-refused
      cause: A peer has the name or addresses of this cluster, or of an older peer. The agent ignores that peer, or the part that conflicts.
      next: Correct the WeirPeer.
    - code: mesh-unread
      cause: The agent cannot read or store the peers. The known ones stay in force.
      next: Repeat `weir mesh join`, which grants the rights.

- subject: The identity store
  warnings:
    - code: store-away
      cause: The shared store does not answer. Traffic continues; other nodes may not know new pods.
      next: Check the store; see [what survives](cluster.md#what-survives-which-failure).
    - code: store-writes
      cause: The shared store answers, but refuses this node's writes.
      next: Repair the admission webhook that the warning names, or check the store's free space and the node's rights.
    - code: store-lost
      cause: The shared store has lost entries, and the nodes write them again.
      next: Wait until they [have done so](cluster.md#what-survives-which-failure).
    - code: store-left
      cause: The node has changed its store, and cannot remove its pods from the former one.
      next: See [changing the store](cluster.md#changing-the-store).
    - code: store-ignored
      cause: Entries of the shared store cannot be read, or have addresses of another node.
      next: Compare the pools with `weir node list`.
    - code: store-numbers
      cause: Some identity numbers of this node still differ from the shared ones.
      next: "Look for endpoints that are not ready: `weir endpoint list`."

- subject: Flows, history and metrics
  warnings:
    - code: observer
      cause: The socket or address of the [gRPC API](flows.md#the-relay) cannot be used.
      next: Free it, or choose another one.
    - code: observer-certificate
      cause: The certificate in `hubble-tls-dir` cannot be read or expires soon.
      next: Renew it; the agent needs no restart.
    - code: flow-export
      cause: The settings of the exports are wrong, or flows cannot be written.
      next: Correct the file, or free space; see [flows](flows.md#export).
    - code: policy-learning
      cause: A workload is [learning](enforcement.md#let-a-workload-learn), so the policies of its servers do not stop it.
      next: Wait for the deadline, or delete the CiliumClusterwideNetworkPolicy `weir-learn`.
    - code: history-unsaved
      cause: "The [history of connections](flows.md#storage) is only in memory: the disk is full, or a newer version wrote its file."
      next: Make room in `data-dir`, or upgrade the agent.
    - code: history-uncopied
      cause: For ten minutes, the agent could not write the [copy of its history](flows.md#nodes-that-come-and-go) into the API server.
      next: See the log of the operator, or set `history-copy` to false.
    - code: history-export
      cause: The collector does not accept the [rows of the history](flows.md#otlp).
      next: Check it and `history-otlp-url`; the agent sends them later.
    - code: metrics
      cause: The address for metrics cannot be used.
      next: Free it, or choose another one.
