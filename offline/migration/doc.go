// Package migration says what a move from Cilium would break. One table gives each setting, kind and
// annotation a class, and whatever it lacks is unknown, so a new feature of Cilium cannot pass
// unnoticed.
//
// Check classifies the input (table.go), tries the objects with Weir's own parsers (objects.go,
// balancers.go), finds the policies that change their meaning (meaning.go), judges the ways from a new
// gateway to the backends (gateways.go) and those to the API server (apiserver.go), and derives the
// values for Weir's chart (values.go).
//
// # Neighbours
//
// cli/cmd reads the repository or the cluster.
//
// # Rules
//
// A finding names the key of a setting and never its value, which may be secret.
//
// # Try it
//
//	go test ./cli/cmd -run Migration
package migration
