// Package connections finds the open connections of pods, and tells the programs who opened each. Without that,
// a server that speaks first would be judged as a client.
//
// List asks netfilter's conntrack, which knows directions and translations. Where netfilter has missed the
// handshake, the pod's sockets decide. Import writes the result into Weir's conntrack.
// The list is held in memory, so a node with many open connections needs more memory while it is made.
//
// # Neighbours
//
// pkg/chained/adopt imports, and pkg/chained/impact reports.
//
// # Rules
//
// An imported entry has no revision, so it allows nothing: its next packet is judged. Proxied flows are never
// touched.
//
// # After a restart
//
// The entries stay, and a second import leaves them as they are.
//
// # Try it
//
//	make build && WEIR_KERNEL_TESTS=1 go test ./test/chained -run Adopt
//
// # JOIN internal/chained/masquerade
//
// Package masquerade keeps enforced pods reachable if kube-proxy masquerades the pods' connections to cluster IPs, as
// it does with masqueradeAll. A backend then sees a node in place of its client, and would deny it.
//
// So while any node enforces, Weir translates for the audited pods too. The nodes tell each other by their WeirNodes,
// because a rollout reaches a backend's node before or after that of its client. Masqueraded connections that are open
// at the switch go on unjudged: only the other node knows their clients.
//
// Netfilter's connections are the evidence, since several settings of kube-proxy and its replacements have this effect.
// There is none while Weir translates, so the kernel's flag carries the finding over a restart.
//
// # JOIN internal/chained/podnet
//
// Package podnet finds the links of pods by entering the runtime's network namespaces, so it needs no knowledge
// of the plugin that made them.
//
// Links lists each link with its addresses, and with its peer on the node if it is a veth.
//
// # Neighbours
//
// pkg/chained/adopt matches the links with Pods.
//
// # Rules
//
// Indexes repeat in each namespace, so a peer counts only together with the id of its namespace. Nothing is
// changed.
//
// # JOIN internal/chained/svcflows
//
// Package svcflows reads and ends the translations that the programs have made for Services.
//
// It also records the real ends of connections that kube-proxy translates. These records lie among the backups,
// because nothing is evicted there.
//
// # Neighbours
//
// The other side is bpf/lib/translations.h and bpf/lib/adopted.h.
//
// # Rules
//
// A translation is read from, and deleted in, both its table and the backups.
// One that began under enforcement or in an earlier version continues in audit, until its connection ends.
//
// # After a restart
//
// All state is in pinned maps.
//
// # JOIN internal/chained/uninstall
//
// Package uninstall detaches Weir from another plugin's pods without breaking their direct and Service
// connections.
//
// The programs first stop dropping, and leave new flows to kube-proxy. The proxy drains, and its last
// connections are reset. Then netfilter takes over the translation of each open Service connection, and the
// programs are detached.
//
// # Neighbours
//
// weir-agent cleanup calls it, and afterwards removes pins and files.
//
// # Rules
//
// No agent may run. During its hand-over a TCP connection loses the packets of some milliseconds.
// A kernel without nftables cannot hold packets back, so there a packet in that moment may reset its connection.
//
// # After a restart
//
// Each step can be repeated. After a kill in the hand-over, the connections of one batch wait for the next run.
package connections
