// Package cell is the agent's module for a shared store.
//
// # What
//
// The module "sharing". Without a store it provides a nil *sharing.Sharing, and its steps do nothing.
//
// # Neighbours
//
// daemon/cmd opens the store. The endpoints get their identities through the Sharing.
//
// # Rules
//
// Wiring only. The store is read before addresses are written (startup.Store), and written
// after all restored endpoints are registered.
//
// # Try it
//
//	go test ./daemon/cmd -run TestEachModuleStartsAlone
package cell
