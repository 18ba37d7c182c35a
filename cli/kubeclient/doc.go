// Package kubeclient reaches a cluster with a user's kubeconfig. Everything passes the API server, so its
// authentication, RBAC and audit log apply, and nothing listens on the user's machine.
//
// A Client lists objects, runs commands in the agents' pods, and turns an exec or a port-forward into a net.Conn. In an
// agent's pod, "weir dial-stdio" is the other end of such a connection.
//
// API lists the typed calls of the cluster checks, so that these need not know who makes a request: a Client, or
// KubectlAPI, which runs the program kubectl once for each call. On top of an API, a Cluster lists the agents' pods,
// runs commands in them, and asks all nodes for their status.
//
// # Rules
//
//   - For New, only a kubeconfig chooses the server: there is no fallback to a service account or to localhost.
//   - A Client sends its requests by client-go, so logins, proxies and Retry-After work as in kubectl.
//   - Each request and the start of each stream have a time limit.
//   - A refusal names the missing right. Both implementations of API give it the same reason; see ReasonOf.
//   - A failed request is an error or an Unread, and never an empty result.
//   - An agent that does not answer fails only its own part of a result.
//
// # Try it
//
//	weir status --live
package kubeclient
