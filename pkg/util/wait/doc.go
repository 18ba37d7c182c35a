// Package wait lets a goroutine wait for a time, and wakes one that waits for work.
//
// # What
//
// Sleep ends early with its context. Backoff doubles the pauses between attempts.
// Beat aligns periodic work. Signal never blocks.
//
// # Neighbours
//
// Used by the loops of the agent, the proxy and the relay.
//
// # Rules
//
// A channel for Signal has a capacity of one, so a signal is kept for a receiver that is busy,
// and several signals count as one.
//
// # Try it
//
//	go test ./pkg/util/wait
package wait
