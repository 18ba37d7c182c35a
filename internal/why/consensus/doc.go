// Package consensus gives an explanation with parts the fields of a simple one, where the parts agree. A script that
// reads "egress" of a question about a cluster IP then works, although the answer has a part for each set of backends.
//
// Fill sets the directions and the source of the whole.
//
// # Neighbours
//
// pkg/target/wire calls it for one agent or a folder, and cli/internal/bothends for the joined answers of several agents.
//
// # Rules
//
// The whole claims no verdict that one of its parts lacks or contradicts.
package consensus
