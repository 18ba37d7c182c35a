// Package remedy writes the smallest policies that would allow a denied connection.
//
// For takes the explanation of a flow, and returns YAML with one policy for each end that
// denies. The policies are additions, so they can be applied without editing any other.
//
// ForCell does the same for a cell of a directory's table. There all ends are known, so the policies name exactly
// those of the cell. Where no selector or port can do that, a comparison of both clusters says what else they open.
//
// # Neighbours
//
// Package ui shows the result. Package suggest writes the policies, and package placement chooses their kind.
//
// # Rules
//
// Where an addition cannot help, as under a deny rule, there is no YAML but the reason. A
// policy never isolates the pod of the flow if that pod was open.
package remedy
