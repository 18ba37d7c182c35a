// Package meshapi holds what the parts of a cluster mesh agree on: the kinds WeirPeer and WeirPeerNode, the names and
// marks of copies, and the rights of each account.
//
// The operator copies a peer's nodes, pods and backends into its own API server, so agents never talk to another
// cluster. The CRDs and the rights exist only after a join.
//
// operator/mesh/importer writes the copies and the status, agents read them, and "weir mesh" creates the WeirPeer with
// its Secret, the CRDs and the roles.
//
// The commands without an agent read the objects that join clusters by pure functions (objects.go): WeirPeer,
// ServiceExport, and the annotations of a global Service. Fields that an API server would refuse count as missing
// there. offline/folder takes a cluster's peers and shared Services from them, and offline/changes names their changes.
//
// # Rules
//
//   - The node of a copied slice ends in "@PEER". No Node can have such a name.
//   - A copy has PeerLabel, and is a dependent of its WeirPeer.
//   - Each WeirPeer has one slice without endpoints, whose node is "@PEER". Agents watch the slices anyway, so it tells
//     them of a join at no cost. It also tells the peer that this side has joined.
//   - Raise the schema number in a CRD's file with each change of it.
package meshapi
