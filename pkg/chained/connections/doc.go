// Package connections keeps the open connections of pods alive while Weir joins another plugin, begins to enforce, or
// leaves again.
//
// # Adoption
//
// Links finds the links of pods by entering the runtime's network namespaces, so it needs no knowledge of the plugin
// that made them, and it changes nothing. It lists each link with its addresses, and with its peer on the node if it is
// a veth. Indexes repeat in each namespace, so a peer counts only together with the id of its namespace.
//
// The programs must know who opened each connection, or a server that speaks first would be judged as a client. List
// asks netfilter's conntrack, which knows directions and translations. Where netfilter has missed the handshake, the
// pod's sockets decide. Import writes the result into Weir's conntrack. The list is held in memory, so a node with many
// open connections needs more memory while it is made.
//
// An imported entry has no revision, so it allows nothing: its next packet is judged. Proxied flows are never touched.
// pkg/chained/adopt imports, and pkg/chained/impact reports.
//
// # Services
//
// ServiceTables reads and ends the translations that the programs have made for Services (bpf/lib/translations.h). A
// translation is read from, and deleted in, both its table and the backups. One that began under enforcement or in an
// earlier version continues in audit, until its connection ends.
//
// ServiceTables also records the real ends of connections that kube-proxy translates (bpf/lib/adopted.h). These records
// lie among the backups, because nothing is evicted there.
//
// # Masquerading
//
// kube-proxy may masquerade the pods' connections to cluster IPs, as it does with masqueradeAll. An enforced backend
// then sees a node in place of its client, and would deny it. A MasqueradeWatcher prevents that: while any node
// enforces, Weir translates for the audited pods too. The nodes tell each other by their WeirNodes, because a rollout
// reaches a backend's node before or after that of its client. Masqueraded connections that are open at the switch go
// on unjudged: only the other node knows their clients.
//
// Netfilter's connections are the evidence, since several settings of kube-proxy and its replacements have this effect.
// There is none while Weir translates, so the kernel's flag carries the finding over a restart.
//
// # Removal
//
// An Uninstaller detaches Weir without breaking the pods' direct and Service connections. "weir-agent cleanup" calls it
// while no agent runs, and afterwards removes pins and files. The programs first stop dropping, and leave new flows to
// kube-proxy. The proxy drains, and its last connections are reset. Then netfilter takes over the translation of each
// open Service connection, and the programs are detached.
//
// During its hand-over a TCP connection loses the packets of some milliseconds. A kernel without nftables cannot hold
// packets back, so there a packet in that moment may reset its connection.
//
// # After a restart
//
// Imported entries and translations are in pinned maps. A second import leaves the entries as they are. Each step of a
// removal can be repeated. After a kill in the hand-over, the connections of one batch wait for the next run.
//
// # Try it
//
//	make build && WEIR_KERNEL_TESTS=1 go test ./test/chained -run 'Adopt|Uninstall'
package connections
