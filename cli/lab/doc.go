// Package lab runs a node in a box: a real agent in a network namespace of its
// own, pods attached through the real CNI plugin, outside hosts, servers on
// every declared port, and real packets between them.
//
// # What
//
// Up builds a lab in a directory, Matrix and SendProbes send packets for every pair,
// Down removes everything. Each lab has its own directory, so several can run side by
// side. Ask sends one HTTP request or DNS query.
//
// A lab of several nodes has a fabric (a bridge and router), and below nodes/ a lab of one
// node for each. It plays scheduler and kubelet: the agents watch a copy of the folder in
// which every Pod has its node and addresses. The shared store of a lab is an etcd, or an API
// server with weir-operator. Policies, pods and nodes come from the folder in both cases.
// The API server has its own etcd, and the agents get --identity-store=crd. An agent that starts while that server is stopped
// waits for it. "weir lab up" prints the command that lists Weir's objects there.
//
// Such a lab can have a peer: a second lab below peers/, on the same fabric, with an API server of its own.
//
// # Neighbours
//
// cli and the tests in test/ call it. It starts weir-agent, weir-cni and the stores as processes;
// pkg/source/filesource lists the files to copy.
//
// # Rules
//
// Everything that a lab makes is below its directory or inside a namespace
// bound there. Packets go only to addresses inside those namespaces.
//
// # After a restart
//
// lab.json in the directory lists pods, hosts and process ids. Down uses this list and
// the files in the directory, so it also works after a crash in the middle of Up.
//
// # Try it
//
//	make build && bin/weir lab up examples/shop && bin/weir lab probe
//
// # JOIN cli/probe
//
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
// cli/cmd and the tests in test/ call it; it uses cli/lab and pkg/api/client.
//
// # Rules
//
// A probe without an answer and without an event is shown as "?", never as denied.
// Pods also probe the frontends of Services; the cell shows the verdict for the chosen backend.
// A probe that is redirected to the proxy counts as passed.
// A packet that one node denies at egress gives no event on another. Matrix then asks the
// destination's agent for its verdict, and says so beside the rule.
package lab
