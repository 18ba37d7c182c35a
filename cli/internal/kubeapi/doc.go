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
// Both implementations give a refusal the same reason; see ReasonOf.
package kubeapi
