// Package store is the contract between an agent and a store that all nodes share.
//
// # What
//
// A Store gives each label set one number for the whole cluster, and carries the endpoints
// of each node to all others. It reports its content to a Mirror.
// Without a store, each agent numbers its own identities, and learns the pods of other nodes from their Pod objects.
//
// # Neighbours
//
// pkg/sharing is the agent's side: it calls a Store and is its Mirror. pkg/sharing/kvstore is the
// Store on etcd, pkg/k8s that on an API server. Every Store runs the tests of package storetest.
//
// # Rules
//
// A set has at most one number, and a number at most one set. A number gets no new meaning
// within an hour of its end. A store that lost its data cannot keep these rules for the past,
// so an Endpoint names its labels by their hash, which never changes its meaning.
//
// A Store only reads and writes. Retries, batches, and the time for which the content of a
// lost store stays in force belong to the caller.
//
// # Try it
//
//	go test ./pkg/sharing/store
package store
