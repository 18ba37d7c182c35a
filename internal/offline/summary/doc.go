// Package summary tells on one screen what the policies of a cluster leave open, because the table
// of a real cluster has hundreds of columns.
//
// Of returns four sections: unprotected workloads, what the internet reaches, what reaches the
// internet, and the namespaces. Write cuts them to a width and a few lines each.
// Remote releases and made-up pods are named, but count neither as isolated nor as unprotected.
//
// # Neighbours
//
// pkg/offline/simulate judges. weir policy table prints the sections, and the page of a folder shows them.
//
// # Rules
//
// Pure. It speaks of policies only: whether a route leads from the internet to a pod is not known.
//
// # Try it
//
//	bin/weir policy table examples/shop -o summary
package summary
