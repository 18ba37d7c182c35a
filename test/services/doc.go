// Package services tests node ports, load balancers, external IPs and host ports with real agents
// and real packets.
//
// Two nodes run with --kube-proxy-replacement=full, once with native routing and once with the
// tunnel. Each check covers TCP and UDP in both families. One more node takes its Services from an
// API server, in both modes. BIRD and, with the tag soak, MetalLB run as docs/load-balancers.md describes.
//
// # Neighbours
//
// test/box starts the nodes. test/kube tries the same mode on a real kubelet.
//
// # Rules
//
// A server answers with its name and the address that it sees. A request that must get no answer
// gets one at another point of the same check.
package services
