// Package orchestrator initialises the data plane and is the only caller of the loader.
//
// # What
//
// Initialize sets the node up and loads the bodies of the configured shapes;
// DatapathInitialized is closed when this has succeeded once. ReloadDatapath loads an
// endpoint's programs, which the caller attaches; Unload removes them. Switch changes the
// shape of all endpoints at once, when the node gets its first L7 rule.
//
// # Neighbours
//
// Used by pkg/endpoint and its regenerator; it uses datapath/loader,
// datapath/attach and, through the functions it is given, datapath/sysctl.
//
// # Rules
//
// A build waits for DatapathInitialized BEFORE it takes the compilation lock for
// reading. The other order deadlocks: the build would hold the lock while it
// waits for an initialisation that needs the lock for writing. The
// lock is an exception to the rule "no lock across a call into another
// package" and lives in compilation_lock.go alone.
//
// # After a restart
//
// Nothing is kept here. Attached tells which programs run on a link, to be
// compared with the endpoint's record.
//
// # Try it
//
//	go test ./pkg/datapath/orchestrator
package orchestrator
