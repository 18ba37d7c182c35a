// Package cmd is weir-speaker, which announces load balancer addresses. It reads the API server itself and stores its
// plan, so announcements and failover need neither the agent nor the server.
//
// One loop makes a plan from the objects, and applies it to ARP and NDP (layer2.go) and to BGP
// (routers.go). Before each pass it learns how its own node stands (contact.go, peers.go), and which
// addresses other nodes announce.
//
// It also chooses the gateways of egress policies with failover, and announces their moving addresses (egress.go).
// It learns these policies from its agent, so the two agree on the version that is in force.
//
// # Neighbours
//
// pkg/service/speaker decides, and has the files that the agent shares. speaker/gossip says which speakers live and
// what they announce, and speaker/neighbor and speaker/bgp send.
//
// # Rules
//
// The node attracts only addresses that its agent has written to the kernel. It gives one up only
// if another node announces it, and never gives up a pod CIDR. Passwords and the key appear in no log,
// plan or status.
//
// # Try it
//
//	make e2e SUBJECT=services RUN=Speaker
package cmd
