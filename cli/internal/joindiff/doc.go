// Package joindiff says which verdicts change if two clusters join.
//
// Before a join, each cluster takes the other's pods for outside addresses. After it, it knows them by their
// labels. So rules for the world and Cilium's CIDRs lose them, and selectors that name their cluster gain them.
// Global Services and ServiceImports gain backends, and node ports see other addresses. Compare judges both states of the same objects.
//
// # Neighbours
//
// "weir mesh join" shows the result, and asks. "weir mesh status" warns of BrokenServices. pkg/offline/simulate judges.
//
// # Rules
//
// It fails unless all policies of both clusters can be read.
package joindiff
