// Package lab runs a node in a box: a real agent in a network namespace of its own, pods attached through the real CNI
// plugin, outside hosts, servers on every declared port, and real packets between them. It starts weir-agent, weir-cni
// and the stores as processes. The commands "weir lab" and the tests in test/ use it.
//
// Up builds a lab in a directory, and Down removes everything, which a Footprint can confirm. Each lab has its own
// directory, so several can run side by side.
// Matrix and SendProbes send packets for every pair, and Ask sends one HTTP request or DNS query. ProbeMatrix
// also follows the agents' events with a Recorder, and so finds the direction and the rule for each denied pair. Tables
// makes truth tables from both.
//
// A lab of several nodes has a fabric (a bridge and router), and below nodes/ a lab of one node for each. It plays
// scheduler and kubelet: the agents watch a copy of the folder in which every Pod has its node and addresses. The
// shared store of a lab is an etcd, or an API server with weir-operator. Policies, pods and nodes come from the folder
// in both cases. The API server has its own etcd, and the agents get --identity-store=crd. An agent that starts while
// that server is stopped waits for it. "weir lab up" prints the command that lists Weir's objects there.
//
// Such a lab can have a peer: a second lab below peers/, on the same fabric, with an API server of its own.
//
// # Rules
//
//   - Everything that a lab makes is below its directory or inside a namespace bound there. Packets go only to
//     addresses inside those namespaces.
//   - A probe without an answer and without an event is shown as "?", never as denied.
//   - Pods also probe the frontends of Services; the cell shows the verdict for the chosen backend.
//   - A probe that is redirected to the proxy counts as passed.
//   - A packet that one node denies at egress gives no event on another. ProbeMatrix then asks the destination's agent
//     for its verdict, and says so beside the rule.
//
// # After a restart
//
// lab.json in the directory lists pods, hosts and process ids. Down uses this list and the files in the directory, so
// it also works after a crash in the middle of Up.
//
// # Try it
//
//	make build && bin/weir lab up examples/shop && bin/weir lab probe
package lab
