// Package routermap holds the prefixes of this node's router pods (weir_routers), and the programs
// for their packets (weir_routing).
//
// A prefix names the pod's link and not its endpoint, because a later pod may get the same endpoint
// number. The programs have an array of their own, so that only a node with a router loads them.
package routermap
