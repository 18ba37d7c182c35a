// Package failover lets a client of the Kubernetes API use several servers. It works below the client, on single
// requests, so client-go and Weir's own watches both get it, and each server's certificate needs only its own name.
//
// After Configure, a client sends all requests to one server, and moves on to the next when that one fails.
//
// # Neighbours
//
// pkg/k8s and the operator put it into their rest.Config.
//
// # Rules
//
//   - The first server is chosen at random, which spreads the nodes of a cluster.
//   - A request is repeated only if it got no connection, because a server may have carried out any other.
//   - A server also counts as failed if it answers with a status of 500 or more and its /readyz fails, as on a server without etcd.
//   - Leaving a server ends the requests that it still has. Its watches would otherwise stay silent for minutes.
package failover
