// Package apisource tests agents whose source is a real Kubernetes API server.
//
// # What
//
// Two nodes read one server with its etcd. The test plays the kubelet, causes faults of the
// server, and kills an agent during each. Allowed and denied streams run all the time. At the
// end a real kube-proxy serves node ports.
//
// A fleet has three agents with the store crd, a node without an agent, and the operator, all with the
// manifest's rights. Its tests cover the agents that watch only their own Pods. RAPID_SEED chooses their faults.
//
// # Neighbours
//
// It uses test/box, test/kube/apiserver and the binaries of "make build".
//
// # Rules
//
// Times are logged and not asserted. With WEIR_SOAK=1 the outage lasts five minutes, slow
// answers take two seconds, each flow sends 1,000 datagrams a second instead of 100, and the
// large cluster has 1,000 pods and 500 policies. The second node then begins with a former
// version of the agent.
//
// # Try it
//
//	make deps build && go test -v ./test/apisource
package apisource
