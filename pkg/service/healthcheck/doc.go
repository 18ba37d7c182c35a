// Package healthcheck answers the health checks of load balancers.
//
// # What
//
// A Service with externalTrafficPolicy Local has a healthCheckNodePort. Any HTTP request to that
// port gets 200 if this node has a ready backend, and 503 if not, with the body and the header
// that kube-proxy sends. On the port for the whole node, /livez gets 200, and so does /healthz
// unless the node is about to be removed.
//
// # Neighbours
//
// pkg/service gives it each plan of pkg/service/loadbalancer after the kernel has it. The agent's
// Server writes its answers to a file, from which weir-proxy gives them too (Follow).
//
// # Rules
//
// A port that is in use causes a warning, and is tried again after the next round. Both processes
// share the ports by SO_REUSEPORT, so either can end without a hand-over.
//
// # Try it
//
//	go test ./test/services
package healthcheck
