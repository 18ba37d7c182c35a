// Package adopt gives endpoints to running pods, so that chained mode needs no restart of a pod.
//
// A pass matches the addresses of the node's Pods with the links in the runtime's namespaces, attaches all of
// them in audit, and imports their connections. Only then are pods enforced.
//
// # Neighbours
//
// internal/chained/podnet finds links, internal/chained/connections finds connections, and
// internal/chained/foreign sets the modes.
//
// # Rules
//
// An ambiguous or unsupported link is named in a warning and left unchanged.
//
// # After a restart
//
// Adopted endpoints are restored like others. The connections of all audited ones are imported again, which also
// finishes an interrupted pass.
//
// # Try it
//
//	make build && WEIR_KERNEL_TESTS=1 go test ./test/chained -run Adopt
package adopt
