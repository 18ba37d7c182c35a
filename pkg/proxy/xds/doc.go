// Package xds translates HTTP rules into the configuration of a stock Envoy.
//
// Deprecated: No program of Weir uses it, and no Envoy has run with its result.
//
// # What
//
// Snapshot makes one transparent listener with an RBAC filter for each set of rules, and one
// cluster that connects to the original destination. The ADS server of go-control-plane serves it.
// No Envoy has run with this configuration: the tests fetch it over ADS, validate it, and
// evaluate its rules by Envoy's documentation.
//
// # Neighbours
//
// No program of Weir links this package. A stock Envoy cannot read the kernel's rows, so the
// caller must steer each connection to the listener of its set.
//
// # Rules
//
// A translated rule never allows more than pkg/policy/l7 does. It may allow less: a path
// expression must match both with and without the query, and a semicolon in a path or an
// underscore in the name of a header is refused. The server gets the host without its port.
// Long expressions need a higher re2.max_program_size.error_level in Envoy's runtime.
//
// # Try it
//
//	go test ./pkg/proxy/xds
package xds
