// Package mesh joins two clusters and parts them again. It only writes objects, so a user can apply the same ones by
// other means, and the chart needs no value for a mesh.
//
// Prepare reads both clusters, refuses those that do not fit, and returns a Plan. Objects lists what a cluster gets,
// and Plan.Apply writes it. Leave removes a peer from one cluster, and Status reads the peers of one. pkg/mesh/meshapi
// has the kinds and the rights, and the operator does the import.
//
// Before a join, each cluster takes the other's pods for outside addresses. After it, it knows them by their labels. So
// rules for the world and Cilium's CIDRs lose them, and selectors that name their cluster gain them. Global Services
// and ServiceImports gain backends, and node ports see other addresses. PreviewJoin has offline/simulate judge both
// states of the same objects, so that "weir mesh join" can show which verdicts change before it asks.
// "weir mesh status" warns of BrokenServices.
//
// # Rules
//
//   - Settings come from the running agents, because the chart's values may not be in force yet.
//   - Ranges only grow, so a repeated join cuts no pod off.
//   - A join that fails is undone in both clusters. Only rotated keys and renewed tokens stay.
//   - Each peer reads by an account of its own, so Leave revokes its token without reaching it.
//   - Leave finds objects by their labels, and needs no operator. So it also finishes an interrupted join or leave.
//   - Only Plan.Secret returns a token.
//   - A preview fails unless all policies of both clusters can be read.
//
// # Try it
//
//	weir mesh join east west --dry-run
package mesh
