// Package laptop tests weir on a machine that has only a kubeconfig.
//
// The API server, its RBAC, two agents and the relay are real. A stand-in for the kubelet runs the commands of an exec
// beside the agents. One test has chained agents, and a stand-in for a plugin that enforces NetworkPolicies itself.
// In the soak, Debian's Prometheus scrapes the agents and evaluates the shipped alerts in real time.
//
// # Neighbours
//
// test/box has the nodes, and test/kube/apiserver the server. "make day" runs the same commands on real kubelets.
//
// # Rules
//
// weir runs in the test's network namespace, and sees only the test's kubeconfig.
package laptop
