// Package kubeservice has the load balancer's own requests to a Kubernetes API server.
//
// PollCIDRs reads the ServiceCIDRs. A Recorder shows refusals and notices as Events of their Services.
//
// # Neighbours
//
// pkg/service/cell connects both to the balancer, and to pkg/k8s, which sends the requests.
//
// # Rules
//
// No Service of the server depends on these requests, so a failure is only logged. All nodes
// give an Event the same name, so the server keeps it once.
//
// # Try it
//
//	make build && WEIR_KERNEL_TESTS=1 go test -run APIServer ./test/services
package kubeservice
