// Package identity holds the numbers that stand for sets of labels: their layout, the reserved table and maps from
// number to labels. Most other packages read it, so it imports only pkg/labels.
//
// A NumericIdentity is 32 bits: scope, cluster, number. Reserved numbers have fixed labels; the others are given out by
// pkg/identity/cache.
//
// IsPod and IsNode tell pods and nodes by their numbers, in one place for all programs. Agent and proxy must agree on
// that, because both decide whose DNS answers count.
//
// # Rules
//
// Numbers of a scope other than global are valid only on this node. The zero value means no identity, and in policy
// maps the wildcard peer. Closed is the one reserved number without labels: no selector can match it. A reserved
// identity such as unknown-pod is no pod for IsPod: it has no labels that could be trusted.
package identity
