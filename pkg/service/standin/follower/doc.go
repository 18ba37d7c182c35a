// Package follower keeps the addresses of the node's DNS cache up to date in its policy repository.
//
// It reads the tables of Services, pods and namespaces, and the devices of the node. Only a change that
// concerns the cluster's DNS Service makes it look up the backends.
//
// # Rules
//
// Pods and slices arrive by separate watches, so a slice may list an address that no pod has. A rollout
// must not close the cache for that reason.
//
// # After a restart
//
// Start runs before the ipcache starts and before any endpoint is built, so no allowed address closes in between.
package follower
