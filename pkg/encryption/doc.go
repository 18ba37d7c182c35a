// Package encryption puts the tunnel between nodes inside WireGuard, and changes its keys without loss.
//
// Each node keeps its private keys (keyring.go), and publishes a record with the public ones (record.go). The directory
// holds the records that count for the other nodes. From both, plan.go chooses the peers of each device and a route for
// each node, and the Manager writes them.
//
//	Exchange --records--> directory --+--> plan --> peers, routes --> pkg/encryption/wireguard
//	    ^                             |      |
//	    +------own record------ keyring <----+ rotation
//
// Keys have generations. Two nodes talk by keys of the same one, and odd and even generations have a device and a port
// each. A node that sees a higher generation makes such a key beside its former one, moves each route after its
// handshake, and says so in its record. It retires the former key when all nodes have said so. So a rotation needs no
// leader, and each node writes three times.
//
// # Neighbours
//
// pkg/node/cluster calls Reconcile, and writes the nftables rules and unreachable routes that back the routing table
// up. The Exchanges are in pkg/k8s and pkg/sharing/kvstore.
//
// For clusters with neither an API server nor etcd, Folder is the Exchange. Each agent writes NODE.json there, and
// reads the files of all others. The folder may be shared, or another program may copy the files.
//
// # Rules
//
//   - A path that has been encrypted returns to plaintext only if one of its nodes is switched off, never by a timeout.
//   - A key is on the disk before a device has it, and another node's record before it is in force.
//   - Only the records of nodes with a Node object count, so deleting that object revokes the key.
//   - A device accepts a peer before any route leads there, and until none does.
//   - A damaged or duplicate record closes its path at once. A vanished one stays for Settings.Grace, because its node
//     writes it again after the store has lost its data.
//   - A rotation cuts off only nodes that have not made the new key, and only while the store answers.
//   - The key of a node in another cluster is refused if a local node has it too, or if it is more than 100,000
//     generations ahead. A join with an even difference of generations replaces keys that are in use.
//   - Whoever can write a Folder can choose the key of any node. A file that cannot be read counts as a damaged record,
//     and a folder that cannot be read as an outage.
//
// # After a restart
//
// Keys and the records in force are read from the data directory, so no peer depends on the store. An agent whose
// encryption is off, but which finds keys, sends in plaintext and keeps its devices until no other node uses them
// (leave.go).
package encryption
