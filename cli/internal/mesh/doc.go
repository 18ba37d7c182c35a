// Package mesh joins two clusters and parts them again. It only writes objects, so a user can apply the same ones
// by other means, and the chart needs no value for a mesh.
//
// Prepare reads both clusters, refuses those that do not fit, and returns a Plan. Objects lists what a cluster
// gets, and Plan.Apply writes it. Leave removes a peer from one cluster, and Status reads the peers of one.
//
// # Neighbours
//
// cli/cmd calls it, also for a lab. internal/mesh/meshapi has the kinds and the rights. The operator does the import.
//
// # Rules
//
//   - Settings come from the running agents, because the chart's values may not be in force yet.
//   - Ranges only grow, so a repeated join cuts no pod off.
//   - A join that fails is undone in both clusters. Only rotated keys and renewed tokens stay.
//   - Each peer reads by an account of its own, so Leave revokes its token without reaching it.
//   - Leave finds objects by their labels, and needs no operator. So it also finishes an interrupted join or leave.
//   - Only Plan.Secret returns a token.
//
// # Try it
//
//	weir mesh join east west --dry-run
package mesh
