// Package wire defines the messages between the agent (pkg/proxy) and weir-proxy (proxy/cmd).
//
// The proxy listens on a unix socket, and the agent connects. Each Message is one line of JSON. The proxy begins with
// Hello. The agent sends the whole Policy then and after each change, and gets an Ack. The connection that sent the
// latest Policy also gets Log, Want and Status.
//
// Each limit of the proxy has a name, so that it has a count of its own (limits.go). The proxy counts with
// guard.Guard.Count. The counts reach the agent as problems of Status, and become warnings (pkg/proxy) and metrics
// (pkg/metrics). The memory limit is checked ten times a second, so a burst can exceed it.
//
// # Rules
//
//   - Agent and proxy are upgraded separately, so both ignore unknown fields and messages. A field whose absence would
//     allow more needs a new Protocol.
//   - An Access has no header value, no body, and by default no query string.
//   - Access records travel in a binary form if both sides have the same one, and otherwise as JSON.
//   - The names of limits are on the wire and in the labels of metrics, so they never change.
package wire
