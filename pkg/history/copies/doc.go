// Package copies keeps the history of each node in the API server, so that it outlives the node.
//
// The API server is the one store that every cluster has, and that survives all its nodes. It is no
// database, so the copies are small, rarely written, and read only when their node cannot answer.
//
//	agent --copies/writer--> WeirHistory NODE --copies/keeper (operator)--> WeirHistory weir-departed-N
//	                               \-----------> cli/livecluster <----------/
//
// # Rules
//
//   - Only the operator creates objects, and it gives each its room. So their sum is bounded even while no
//     operator runs, and a node that never wrote still leaves a trace.
//   - Agents may only patch, and an admission policy keeps each to its own object. They can read no other.
//   - Rows merge in any order and any number of times, so every step can be repeated after a crash.
//   - The operator hands the recent denials of departed nodes to one agent, so that the status and the alert keep them.
//   - A copy is complete only while its node is cordoned and runs no workload. Any other node is a gap once it has left.
//   - A node has 256 KiB in a cluster of up to 170, and 43 KiB in one of 1,000. Departed nodes share 8 MiB in eight objects.
package copies
