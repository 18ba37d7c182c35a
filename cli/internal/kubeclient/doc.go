// Package kubeclient reaches a cluster with a user's kubeconfig. Everything passes the API server, so its authentication,
// RBAC and audit log apply, and nothing listens on the user's machine.
//
// A Client lists objects, runs commands in the agents' pods, and turns an exec or a port-forward into a net.Conn.
// It is also the kubeapi.API of the cluster checks.
//
// # Neighbours
//
// cli/cmd and cli/internal/clusterflows call it. In an agent's pod, "weir dial-stdio" is the other end of a connection.
//
// # Rules
//
// For New, only a kubeconfig chooses the server: there is no fallback to a service account or to localhost. client-go sends
// the requests, so logins, proxies and Retry-After work as in kubectl. Each request and the start of each stream have a
// time limit. A refusal names the missing right. A failed request is an error or an Unread, and never an empty result.
//
// # Try it
//
//	weir status --live
package kubeclient
