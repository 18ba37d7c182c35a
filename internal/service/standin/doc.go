// Package standin finds the addresses that stand for a Service in egress policy.
//
// A node translates a cluster IP before it asks the policy, so a rule for the backends allows it. It
// does not translate the address of its DNS cache, nor that of a load balancer which kube-proxy or a
// cloud serves. Translating these would break the rules that allow them by address or by name. So a
// rule that allows all backends is extended to them instead.
//
// # Neighbours
//
// standin/follower adds the backends on a node, and pkg/offline/simulate those in files.
// pkg/policy extends the rules.
//
// # Rules
//
// A Frontend has backends only if its packets can reach nothing else, whatever the Service's author
// writes. Therefore an address must come from the Service's status or from a device of the node.
// A load balancer does not count if kube-proxy ignores it, because the Service lacks its IP family or has the label
// service.kubernetes.io/service-proxy-name.
// All values are immutable.
package standin
