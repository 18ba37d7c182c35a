// Package kubeapi has the typed calls that the cluster checks make to Kubernetes. They exist so that the checks need not
// know whether the built-in client or the program kubectl makes the request.
//
// API lists the calls. Kubectl makes each of them by one command line.
//
// # Neighbours
//
// cli/remote, cli/connectivity and cli/unmanaged make the calls. cli/internal/kubeclient is the other implementation.
//
// # Rules
//
// Outside callers give cli/remote their own function in place of kubectl, and may match its arguments, so the command
// lines stay as they are.
package kubeapi
