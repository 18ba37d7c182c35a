// Package keydir exchanges the public keys of nodes through a folder.
//
// Each agent writes NODE.json, and reads the files of all others. The folder may be shared, or
// another program may copy the files. It serves clusters with neither an API server nor etcd.
//
// # Neighbours
//
// Fulfils encryption.Exchange.
//
// # Rules
//
//   - Whoever can write the folder can choose the key of any node.
//   - A file that cannot be read counts as a damaged record, and a folder that cannot be read as an outage.
package keydir
