// Package loadbalancer decides which backends serve the ports of Services on one node.
//
// # What
//
// Plan turns Services, their EndpointSlices and pods into frontends with backends. Each
// backend that is not used, and each field that has no effect, comes with its reason. expose.go adds
// the load balancers, external IPs and node ports for pods and outside clients, and Maglev spreads their flows in the same way on all nodes.
// A Planner keeps the plans of a changing cluster, and plans only the Services that a change concerns.
//
// # Neighbours
//
// pkg/service gathers the input and writes the result to the kernel. pkg/policy/target answers
// questions about policy, so it counts all backends, ready or not.
//
// # Rules
//
// The result does not depend on the order of the input. A cluster IP cannot be the address of
// a pod or a node, and a Service cannot lead to a loopback, link-local or multicast address. An
// external IP cannot be a cluster IP or a pod's address, and a node's only by Permissions.
//
// # Try it
//
//	go test ./pkg/service/loadbalancer
package loadbalancer
