// Package tables holds the pods, namespaces, nodes and Services that a source knows.
//
// # What
//
// Four statedb tables of the rows of package workload, and a transaction over them for
// the writer. NodeNetworks tells readers of the changes of nodes that concern addresses.
//
// # Neighbours
//
// Written by pkg/source/ingest. Read and followed by endpoint/metadata, node, service and the
// feeders of ipcache.
//
// # Rules
//
// A row is never changed once written: writers insert a new one. Before Synced reports
// true, the tables may be incomplete: nothing may be deleted only because it is missing
// here.
//
// # After a restart
//
// The tables are empty and not in sync; the source fills them again.
//
// # Try it
//
//	go test ./pkg/workload/tables
package tables
