// Package repair reverts changes that other programs make to the kernel objects of endpoints.
//
// # What
//
// Three steps compare the kernel with the realized state in each endpoint's row: its map
// entries, its programs, and its link with settings and routes.
//
// # Neighbours
//
// pkg/datapath/upkeep runs the steps and reports their results. endpoint/regenerator keeps builds and
// deletions away from an endpoint while it is checked.
//
// # Rules
//
//   - A link is set up only after its programs were verified. If they cannot be restored, the
//     link is set down.
//   - After a repair of map entries, all open flows are judged again.
//   - Programs in front of ours and routes of other programs stay, and cause a warning.
//
// # After a restart
//
// Until its first build, an endpoint only gets missing programs back.
//
// # Try it
//
//	make build && go test ./test/drift
package repair
