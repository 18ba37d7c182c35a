// Package learning has what the command, the agents and the operator know about the policy of "weir policy learn".
//
// It is a CiliumClusterwideNetworkPolicy with a fixed name, so only one workload learns at a time, and the operator's
// right to delete it covers no other. With its deadline, it differs from other policies in two ways:
//
//   - Each agent drops it at that time by itself (repository.Expiring).
//   - Its egress CIDRs also match pods and nodes, as an ipBlock does. No peer of cilium.io says "the own node, but not
//     its link-local addresses", and clouds serve credentials at these.
//
// offline/denials writes the policy and finds the rules, and cli/recording runs the session.
// "weir policy suggest" and "weir check enforcement" ignore the policy, because it will soon be gone.
package learning
