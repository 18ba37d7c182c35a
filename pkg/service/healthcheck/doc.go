// Package healthcheck answers the health checks of load balancers.
//
// # What
//
// A Service with externalTrafficPolicy Local has a healthCheckNodePort. Any HTTP request to that
// port gets 200 if this node has a ready backend, and 503 if not, with the body and the header
// that kube-proxy sends.
//
// # Neighbours
//
// pkg/service gives it each plan of pkg/loadbalancer after the kernel has it.
//
// # Rules
//
// A port that is in use causes a warning, and is tried again after the next round. The ports are
// closed while the agent is down.
//
// # Try it
//
//	go test ./pkg/service/nodetest
package healthcheck
