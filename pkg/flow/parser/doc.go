// Package parser adds names to events.
//
// A Parser makes a flow.Flow of an event: who was at both ends, and which rule decided. It does so once, when the event
// is read. Later the pod may be deleted, its address may belong to another pod, and the rule's number may be forgotten.
// It also makes the flows for ended connections, for requests of the proxy, and for changes of the agent.
//
// ParseDNSAnswer reads the DNS answers that bpf/lib/dnswatch.h copies, in every mode. The pod chose the server, and no
// rule has judged the query. So these answers only name the flows of that pod, and never open an address. Only plain
// host names are accepted, because they appear in suggested policies.
//
// # Neighbours
//
// The events come from pkg/flow/monitor, and the flows go to pkg/flow/ring. The Parser gets changes of endpoints from
// pkg/endpointmanager, and asks for identities, rules, pods and Services through interfaces.
//
// # Rules
//
// An event costs a few look-ups and no allocation once its ends and its rule are known. An address keeps the name of a
// deleted pod for a minute, or until another pod gets the address; an event from before the new pod belongs to the
// former one. A look-up of a rule may wait for a disk, so rules have their own lock, and changes of endpoints never
// wait for it.
//
// An ended connection is named by its addresses. Connections keeps a bounded number of verdicts for those that the
// kernel pushes out of a full table. A name is left out if it is in doubt, such as the Service of a backend that two
// Services share.
//
// # After a restart
//
// Nothing is kept. An event that waited in the kernel gets the names of local pods from their records, and those of
// other pods from the present objects; it may lack Services.
package parser
