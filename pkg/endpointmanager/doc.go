// Package endpointmanager holds the node's endpoints: it registers, finds, observes, restores, deletes and sweeps them,
// and counts their traffic.
//
// A Manager is the one registry of an agent. It gives out the numbers, refuses two endpoints with the same attachment
// or address, and tells endpoints of policy changes. RunMoves moves the programs of endpoints to TCX while no endpoints
// are added or deleted. No move begins while an ADD runs, counted from its request for a lease. An ADD that begins
// during a move waits for that one move.
//
// Counters has the packets and bytes that the rules of endpoints allow, by endpoint, direction and rule. It reads them
// from the tables of connections (pkg/maps/ctmap): of open flows as the kernel counts them, and of ended flows as they
// were when the sweep removed them.
//
// # Neighbours
//
// pkg/endpoint/creator, the API, pkg/policy/repository and pkg/ipcache use the Manager. It calls
// pkg/endpoint/regenerator for deletions, and pkg/datapath/attach for moves.
//
// # Rules
//
//   - The registry's lock is a leaf: while it is held, no endpoint, map or file is used.
//   - All restored endpoints are registered before any is built.
//   - A number is free again only when nothing of its endpoint is left in the kernel or on disk.
//   - An endpoint is swept only after its link was missing in two passes.
//   - No flow is counted twice, as open and as ended. The counters of an endpoint are deleted with it, because its
//     number may be used again.
//
// # After a restart
//
// Restore takes the records that pkg/endpoint/restorer found or made, registers all, finishes interrupted deletions,
// removes endpoints whose link is gone, and resumes the others. An endpoint whose labels are not known keeps its state
// in the kernel. Flows that ended before the restart are not counted any more; open flows keep their full counts.
package endpointmanager
