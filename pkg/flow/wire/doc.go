// Package wire converts between flows and the messages of the Observer API.
//
// # What
//
// A Selection is a compiled GetFlows request: it says which messages a flow becomes.
// AgentEvent converts a change of the agent. A Map counts flows by their workloads.
//
// # Neighbours
//
// pkg/flow/server sends the messages. pkg/flow/relay checks requests and adds maps up.
//
// # Rules
//
// A filter with an unknown or unsupported field is refused. A drop by policy becomes two
// messages with one uuid, a verdict and a drop, because the stock client names policies only
// for verdicts. Text from pods is made printable, because invalid UTF-8 would end a stream.
//
// # Try it
//
//	go test ./pkg/flow/server
package wire
