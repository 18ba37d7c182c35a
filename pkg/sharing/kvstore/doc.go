// Package kvstore is the shared store on etcd.
//
// # What
//
// Store is the connection of an agent, and Collector the operator's removal of unused numbers.
// The keys, below weir/v1/CLUSTER/:
//
//	state/epoch               random; says which store this is
//	state/number/N            the labels of a number
//	state/endpoint/NODE/ADDR  a store.Endpoint as JSON; has the node's lease
//	labels/NAME               the number of a set
//	use/N/NODE                the node has a pod with the number; has the node's lease
//	rest/N                    the name of the set of a collected number, for one hour
//	encryption/NODE           the public keys of a node; see KeyExchange
//	heartbeat                 written by each round of the Collector
//
// # Neighbours
//
// Fulfils store.Store for pkg/sharing. weir-operator runs the Collector.
//
// # Rules
//
//   - One transaction decides each claim and each collection. There are no locks.
//   - Agents watch only state/, with one watch, so a number comes before its endpoints.
//   - A watch hears nothing of a replaced store. So the epoch is read at every check and before
//     every new watch. Whoever finds that the revision went back writes a new epoch.
//   - The stream of a watch is tested twice a minute. If it is silent, the watch resumes on a new one.
//   - An endpoint that is older than the epoch comes from a snapshot. Readers ignore it, and its
//     node writes it again if it is still true.
//   - A node that finds its lease gone after an outage reads all keys, as after a loss.
//     If the outage ends while only some leases have expired, the pods of those nodes are unknown until they are written again.
//   - The keys are counted regularly, and listed again if a change was missed. Only the full list, about
//     every 12 hours, finds a lost change of an existing key. A compaction beyond the watch causes a list too.
//   - No key holds a time, so the clocks of the nodes may differ.
//   - An endpoint outside this machine needs TLS.
//
// # Try it
//
//	go test ./pkg/sharing/kvstore
package kvstore
