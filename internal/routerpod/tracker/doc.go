// Package tracker follows the router pods of the cluster, and admits those of this node to the data plane.
//
// It places all prefixes anew after any change of the objects, which is simple and costs nothing
// on a node without the setting. The routes are left to pkg/cluster, which knows the ways to other nodes.
package tracker
