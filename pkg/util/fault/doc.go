// Package fault marks the places at which a test can stop Weir or make it fail.
//
// # What
//
// Around gives a step two fault points, one before it and one after it. A build with the tag
// "faults" reports each point to a test, and waits for the answer. In all other builds Around
// is a plain call of the step, and the compiler leaves nothing of this package.
//
// # Neighbours
//
// The agent and the CNI plugin call Around at stations, at the steps of a deletion, at the
// writes of the ipcache, and at renames of state files. test/faults answers. test/cluster
// answers at the calls of a shared store, and at After, which follows each counted write of a map.
//
// # Rules
//
// The test listens on an abstract socket, so it hears only the processes of one network
// namespace. Without a listener, all points pass. Arguments of Around must need no
// computation, because a release build would pay for it.
//
// # Try it
//
//	make build && go test -v -run TestKill ./test/faults
package fault
