// Package cluster tests several nodes with real agents and real packets.
//
// # What
//
// Policy across nodes, routes that follow the Node objects, cuts and stopped agents, forged
// sources, masquerading, the tunnel, probes of broken paths, and stores that go away or change under traffic.
// TestFailuresOfACluster has a step for most failures.
//
// # Neighbours
//
// It uses test/box, cli/lab and the binaries of "make build".
//
// # Rules
//
// With WEIR_SOAK=1 all sampled policy cases are played, otherwise a few; a store is away for a
// minute, and its tests run with both kinds of routing. With
// WEIR_TEST_FLAGS=--routing=vxlan every box.Cluster uses the tunnel; some tests here need native routing.
//
// # Try it
//
//	make build && go test ./test/cluster
package cluster
