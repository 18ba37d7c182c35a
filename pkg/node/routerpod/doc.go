// Package routerpod decides which pod routes each prefix of the setting router-pods, and admits this node's router pods
// to the data plane.
//
// Every node decides alone, from the same setting and the same objects, so the nodes need no protocol to agree. A
// prefix that contains an address of the cluster is refused as a whole: a route with holes would take the address of a
// pod or node that is not known yet.
//
//	setting --Parse--> grants --+
//	objects, links of pods -----+--Place--> placements --pkg/node/cluster--> routes, tunnel, routermap
//
// A Tracker places all prefixes anew after any change of the objects, which is simple and costs nothing on a node
// without the setting. The routes are left to pkg/node/cluster, which knows the ways to other nodes.
//
// bpf/bpf_router.c handles the packets. In chained mode, Weir writes no routes and only lets them pass
// (bpf/lib/chained.h).
package routerpod
