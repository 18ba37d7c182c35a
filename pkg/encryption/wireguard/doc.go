// Package wireguard manages the node's WireGuard devices, and the routing table that leads into them.
//
// A device has one private key, so a change of keys without loss needs two: weir_wg0 and weir_wg1.
// Ensure makes one, and SetPeers writes only the peers that differ. A Table has a route to each
// node, and a rule sends the tunnel's outer packets there. All cryptography is WireGuard's.
//
// # Neighbours
//
// Called by pkg/encryption. wgctrl drives both the kernel's devices and those of wireguard-go.
//
// # Rules
//
//   - Everything happens in the network namespace of the calling thread.
//   - wireguard-go is never started here, so its devices are emptied instead of deleted. All namespaces
//     share the folder of its sockets, so such a device may have a longer name that begins with its own.
//     Its own must then be an alternative name of the link.
//   - A private key prints as a placeholder. Only Reveal returns its text.
//
// # After a restart
//
// Devices are recognised by their names, routes and rules by their protocol. Sessions go on without an agent.
package wireguard
