// Package importer copies the nodes, label sets and pods of a mesh's peers into the own API server.
// So agents never talk to another cluster, and the copies outlast a partition.
//
//	peer's API server --watches--> tables --> nodes.go --> WeirPeerNodes
//	                                  |   \-> pods.go  --> WeirIdentities, WeirEndpointSlices
//	own API server    --watches-------+
//	                                  +-----> Config.Services, and the WeirPeer's status
//
// Run waits until discovery shows the CRD of WeirPeer. Each peer then has one goroutine that
// compares the changed objects with their copies, and writes the differences.
// Without a mesh, the importer has no rights or watches, and only asks discovery every five seconds.
//
// The empty slice PEER.mesh tells the agents and the peer of the join.
//
// # Neighbours
//
// operator/cmd calls Run in the leader. pkg/mesh/meshapi has the kinds and the rights.
// operator/mesh/services copies the backends.
//
// # Rules
//
//   - A failure deletes nothing. Only an event, a complete list or spec.expireAfter does.
//   - An object that a list lacks, or has in an older version than its copy, may come from a
//     restored etcd. Its copy stays for store.Grace, or until the object is written again.
//   - A peer's objects are input. One that is refused has no copy, and the status names it.
//   - Copies are never read from a peer, so a mesh is not transitive.
//   - A label set gets the WeirPeer's name as its cluster, whatever the peer says.
//   - An address that two clusters claim stays with this one, or with the peer that had it first.
//   - The token goes only to spec.servers, follows no redirect, and is removed from the text of errors.
//   - The operator stops using the token when its Secret is deleted, and ignores other keys than token and ca.crt.
//   - One lock guards all tables. No request is sent while it is held.
//
// # After a restart
//
// Nothing is kept but the copies and the status. The time without contact begins again,
// because the clock of the former leader may differ.
// What is left of a WeirPeer that was deleted meanwhile is deleted too.
// The WeirClaims of its numbers hold only hashes, and expire like all others.
package importer
