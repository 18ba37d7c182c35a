// Package kubeclient reaches a cluster with a user's kubeconfig. Everything passes the API server, so its authentication,
// RBAC and audit log apply, and nothing listens on the user's machine.
//
// A Client lists objects, runs commands in the agents' pods, and turns an exec or a port-forward into a net.Conn.
// It is also the kubeapi.API of the cluster checks.
//
// # Neighbours
//
// cli/cmd and cli/livecluster call it. In an agent's pod, "weir dial-stdio" is the other end of a connection.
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
//
// # JOIN cli/internal/kubeapi
//
// Package kubeapi has the typed calls that the cluster checks make to Kubernetes. They exist so that the checks need not
// know whether the built-in client or the program kubectl makes the request.
//
// API lists the calls. Kubectl makes each of them by one command line.
//
// # Neighbours
//
// cli/kubeclient, cli/checks and cli/checks make the calls. cli/kubeclient is the other implementation.
//
// # Rules
//
// Both implementations give a refusal the same reason; see ReasonOf.
//
// # JOIN cli/remote
//
// Package remote reaches the agents of a Kubernetes cluster.
//
// # What
//
// It lists the agents' pods and runs commands in them. Statuses asks all nodes.
//
// # Neighbours
//
// The packages of "weir check" call it, and "weir status --all-nodes" in a pod. The command gives it
// the client of cli/kubeclient in place of kubectl, with the user's rights. cli/kubeclient has the calls of both.
//
// # Rules
//
// Each call has a time limit. An agent that does not answer fails only its own part of a result.
//
// # After a restart
//
// Nothing is kept.
package kubeclient
