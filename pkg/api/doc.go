// Package api serves the agent's REST API on a unix socket.
//
// # What
//
// The server with its socket, its limits and its form of errors; the handlers of
// everything but endpoints; the trail, which is a log line for every change with who
// asked for it; the queue of deletions that the CNI plugin left while the agent was down;
// the CNI configuration file, and can disable the files of other plugins.
//
// # Neighbours
//
// The daemon joins Handlers with those of endpoint/api and gives the sources.
// pkg/api/client, the CNI plugin and curl call it.
//
// # Rules
//
// Every operation that changes something leaves one line in the trail, even if it fails:
// the server writes it, not the handlers. The server also compares every JSON body with
// the spec before a handler runs. Handlers only translate and decide nothing. A failure
// is an *v1.Error; any other error becomes "internal". Only root and the configured group
// can reach the socket, even while it is being made. While the agent starts, it answers
// reads and refuses other requests with the code "starting"; it opens for them once the
// queue of deletions is empty.
//
// # Try it
//
//	go test ./pkg/api
//	curl --unix-socket /var/run/weir/weir.sock http://localhost/v1/healthz
package api
