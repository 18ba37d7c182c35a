// Package budget keeps the policies of one namespace from filling the maps that all namespaces need.
//
// Each prefix in a policy takes a place in the ipcache. Each DNS name, and each class of prefixes that the same rules
// select, takes an identity. A rule for the world or for a wide block has its lines once for each such identity,
// whoever has caused it.
//
// Every namespace has a share, and may exceed it while the whole fits. Otherwise its cheapest policies stay, and the
// rest get their closed form. Clusterwide policies count towards the whole, but are never closed.
//
// The result depends only on the policies, the limits and the pod prefixes, and not on the pods of a node. So it is
// known before a change reaches the kernel, and it is the same after a restart.
//
// # Neighbours
//
// Package ingest asks before it puts a change in force. Package policy finds the classes of prefixes.
package budget
