// Package retryafter makes a client of the Kubernetes API obey an overloaded server. It works below the client, on
// single requests, so no loop that repeats a request needs a pause of its own for that.
//
// After the status 429, or after Retry-After with a status of 500 or more, the transport itself answers further
// requests of that method for that resource, until the pause is over. It does not delay them, because a new pod or a
// leader must not wait for a request that will not be sent.
//
// # Neighbours
//
// pkg/k8s and the operator put it into their rest.Config, below internal/kube/failover. So each server has its own pauses.
//
// # Rules
//
//   - A pause is as long as the server asks, but at most a minute. A random part keeps the nodes apart.
//   - While the server goes on refusing writes, their pauses double up to 30 s. Readers have their own backoff.
//   - Watches and Leases always pass. Their users obey the header, and a longer pause would cost the leader its Lease.
package retryafter
