// Package probe sends packets in a lab, follows the agent's events meanwhile, and makes
// truth tables from both.
//
// # What
//
// A Recorder keeps the events of an agent. Matrix probes every pair, and for each
// denied pair it finds the direction and the rule that denied it.
//
// # Neighbours
//
// cli/cmd and the tests in test/ call it; it uses cli/lab and pkg/client.
//
// # Rules
//
// A probe without an answer and without an event is shown as "?", never as denied.
// Pods also probe the frontends of Services; the cell shows the verdict for the chosen backend.
// A probe that is redirected to the proxy counts as passed.
// A packet that one node denies at egress gives no event on another. Matrix then asks the
// destination's agent for its verdict, and says so beside the rule.
//
// # Try it
//
//	bin/weir lab up examples/shop && bin/weir lab probe
package probe
