// Package standin finds the addresses that stand for the cluster's DNS Service in egress policy.
//
// A node translates the addresses of a Service before it asks the policy, so a rule for the backends allows
// them. It does not translate those of its DNS cache, which must get the queries itself. So a rule that
// allows all backends is extended to them instead.
//
// # Neighbours
//
// standin/follower adds the backends on a node, and offline/simulate those in files.
// pkg/policy extends the rules.
//
// # Rules
//
// An address comes from a device of the node, so no author of a Service can choose it.
// All values are immutable.
package standin
