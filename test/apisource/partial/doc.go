// Package partial tests policies that a real agent can read only in part, or not at all, and changes
// that meet a full disk or a slow ipcache.
//
// One node reads a real API server whose CRD admits every policy.
//
// # Neighbours
//
// test/box starts the node, and test/kube/apiserver the server on its loopback.
//
// # Rules
//
// Each denied connection has an allowed one beside it.
package partial
