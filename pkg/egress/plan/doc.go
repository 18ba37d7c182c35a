// Package plan decides by which gateway, and with which address, the packets of a pod leave the
// cluster. It is a pure function of the policies and the nodes, so that all agents and the offline
// commands come to the same result without asking each other.
//
// Among the policies that select a pod, the longest destination prefix wins, and then the first
// name. An excluded prefix takes addresses only from its own policy.
// Among several gateways, a hash of the pod's namespace and name chooses.
//
// Addresses inside the cluster never leave by a gateway. The plan does not know them, so its
// callers exempt them.
package plan
