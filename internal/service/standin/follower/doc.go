// Package follower keeps the addresses that stand for Services up to date in a node's policy repository.
//
// It reads the tables of Services, pods and namespaces, and the devices of the node. A change makes it
// look up the backends of the concerned Services only.
//
// # Rules
//
// Pods and slices arrive by separate watches, so a slice may list an address that no pod has. A rollout
// must not close a frontend for that reason, but a slice that leads elsewhere must. See service.isTrusted.
//
// # After a restart
//
// Start runs before the ipcache starts and before any endpoint is built, so no allowed address closes in between.
package follower
