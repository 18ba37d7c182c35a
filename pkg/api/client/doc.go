// Package client calls the agent's REST API over its unix socket.
//
// # What
//
// One typed method for each operation, with a time limit, and the plugin's side of the
// delete queue, which is used while the agent is down.
//
// # Neighbours
//
// Used by the CNI plugin and the command weir; pkg/api answers.
//
// # Rules
//
// Every failure is an *v1.Error. The client itself adds three codes: unreachable if the
// agent does not run, permission if this user may not open the socket, and
// version-mismatch if the agent has another major API version. A call that gets the code
// busy is repeated after the agent's Retry-After, within its time limit; a stream is not.
// Each call has a connection of its own, except those of a Patient client.
//
// # Try it
//
//	go test ./pkg/api/client
package client
