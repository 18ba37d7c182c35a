// Package k8s reads pods, policies and the other objects of an agent from a Kubernetes API server. It writes only
// Weir's own kinds, and Events.
//
// A Mirror lists and watches each kind, and passes each change on by its key. PodPrefixes finds the pools of this node,
// and Announce keeps its WeirNode. A Store shares identities and endpoints with the other nodes. They and the operator
// read and write objects by a Resource. Every agent keeps the Pods, Services and EndpointSlices of the whole cluster in
// memory. With Config.PodsOf, the Pods of other nodes come from the slices (podscope.go).
//
// Workloads come as protobuf through the reflector of client-go (reflector.go). That cannot apply the lists of several
// kinds as one change, so the kinds of policies have lists and watches of our own (reflect.go).
//
// The server checks permissions only when a watch begins, so a lost one shows at the next watch.
//
// pkg/source/ingest takes the changes, and is the only writer of tables and policies. Warnings go to pkg/health.
//
// # Rules
//
//   - A failure deletes nothing. Only a watch event or a complete list does.
//   - After a lost connection the kinds of policies are listed again, and the lists count together. So a policy that
//     was replaced by one of another kind does not go before the other comes.
//   - Watches of workloads resume without a list, unless the store was replaced, their version has expired, or the
//     server was away for more than two minutes.
//   - The server ends each watch within two minutes, and it resumes without a list. One that stays silent for longer,
//     or gets no headers, is followed by a list. The mirror warns until a watch of that kind works again.
//   - The first lists of workloads count only after those of all other kinds.
//   - The mirror is in sync once every kind was listed. A kind of policies also counts if the server refuses it (403,
//     404); its known objects are then held. A forbidden kind that exists counts only if this node has read it before.
//   - The store was replaced if kube-system has another UID, or if a resource version went back. Policies and Nodes
//     that the new store lacks are held for 10 minutes.
//   - If a list lacks all of more than ten policies, they are held for 30 seconds.
//   - A Store reports a slice that is older than the known one only after 25 seconds. Its node can correct it
//     meanwhile, so a snapshot does not bring former labels back.
//   - No own kind is written while its CRD is older than v1alpha1.OldestSchema. Entries get descriptions only after
//     the operator has asked for them, because an older CRD would drop these.
//   - A Store claims a number before it creates the identity that has it. So a number has one label set, and because
//     the identity's name is a hash of the set, a set has one number.
//
// # Caches
//
// The operator and the speaker follow a Resource by a Cache. It can reduce each object as it is decoded, so its memory
// depends only on what is needed. A Cache may be behind at any time. Whoever deletes something because an object is
// missing calls CatchUp first.
//
// # Failing and overloaded servers
//
// Two transports work below the client, on single requests. So client-go and Weir's own watches both get them, in the
// agent and in the operator, and no loop that repeats a request needs a pause of its own.
//
// After ConfigureFailover, a client sends all requests to one server, and moves on to the next when that one fails.
// Each server's certificate needs only its own name.
//
//   - The first server is chosen at random, which spreads the nodes of a cluster.
//   - A request is repeated only if it got no connection, because a server may have carried out any other.
//   - A server also counts as failed if it answers with a status of 500 or more and its /readyz fails, as on a server
//     without etcd.
//   - Leaving a server ends the requests that it still has. Its watches would otherwise stay silent for minutes.
//
// Pauses makes a client obey an overloaded server. It lies below the failover, so each server has its own pauses. After
// the status 429, or after Retry-After with a status of 500 or more, the transport itself answers further requests of
// that method for that resource, until the pause is over. It does not delay them, because a new pod or a leader must
// not wait for a request that will not be sent.
//
//   - A pause is as long as the server asks, but at most a minute. A random part keeps the nodes apart.
//   - While the server goes on refusing writes, their pauses double up to 30 s. Readers have their own backoff.
//   - Watches and Leases always pass. Their users obey the header, and a longer pause would cost the leader its Lease.
//
// # After a restart
//
// DATA-DIR/api-server has the identity of the store, the deadlines of held policies, and the pod prefixes. The policies
// themselves are stored by pkg/source/ingest. That also keeps a snapshot of all objects, from which an agent starts
// while the server is away.
//
// # Try it
//
//	weir source list
package k8s
