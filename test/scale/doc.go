// Package scale measures real agents in a simulated cluster with a real shared store.
//
// # What
//
// Simulated nodes publish their pods by the agent's own store code, to etcd or to an API server, and
// go on changing them. Two real agents follow. The test prints the CPU time, memory and bytes of one,
// and the time from a CNI reply on the other to the first packet that the first one allows.
//
// # Neighbours
//
// test/box starts the real nodes, and test/kube/apiserver the API server.
//
// # Rules
//
// The test asserts that all addresses arrive and that the policy is enforced, and no times. With etcd,
// it times new pods twice: first only the real agents watch, then all nodes. etcd sends each change
// to each simulated node, which only counts the bytes, because 1,000 real mirrors do not fit on one
// machine. "make e2e" runs 10 nodes of 20 pods. WEIR_SOAK=1 runs 1,000 nodes with etcd and 200
// with the API server, of 100 pods each.
//
// # Try it
//
//	make build && WEIR_SOAK=1 go test -v -timeout 30m ./test/scale
package scale
