// Package relay answers the Observer API for all nodes of a cluster.
//
// # What
//
// A Relay knows the nodes, from Set or from the Peer service of an agent. It passes each
// request to all of them, adds their answers up, and merges their streams by time.
//
// With KeepHistory, it also fetches the changed rows of the nodes' histories each minute. It
// saves them every ten minutes, at its exit, and when a node stops answering. The empty file
// history.jsonl.gz.incomplete tells the next start of a loss, until a save has succeeded.
// Its answers combine the kept rows with those that the agents have now.
//
// Under a memory limit, it answers one request for the history at a time, and asks fewer nodes at once.
//
// Without a shared store, each node has its own identity numbers. So flows through a relay always carry a hash of the
// labels instead.
//
// # Neighbours
//
// relay/cmd runs it; pkg/flow/server answers on the nodes.
//
// # Rules
//
// The relay stores no flows. No request waits for a node longer than the timeout. A stream
// names each node that fails, comes back or leaves. A stream that follows waits 100 ms for a
// quiet node; a flow that comes later is sent out of order, not dropped. A slow client slows
// only its own streams down, and the agents then tell it of lost flows.
//
// # Try it
//
//	go test ./pkg/flow/relay
package relay
