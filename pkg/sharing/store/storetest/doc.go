// Package storetest has the tests that every shared store must pass.
//
// # What
//
// Run tests a real store against the contract of package store. Mirror records what a store
// reports, for tests of its own.
//
// # Neighbours
//
// Called by the tests of each store.
//
// # Rules
//
// All tests share one store, which is empty at the start. They wait for conditions.
//
// # Try it
//
//	go test ./pkg/sharing/kvstore -run Contract
package storetest
