// Package allowall recognises the emergency switch, which is the policy of install/allow-all.yaml.
//
// The switch is an ordinary CiliumClusterwideNetworkPolicy with a fixed name, so it needs only kubectl, and works
// on the agents of every release. Two rules keep it from spoiling the user's policies:
//
//   - The resolver puts it in the place of a default deny, and nowhere else. So a verdict names it only if that end
//     would have denied the call (pkg/policy/allowall.go).
//   - The history records such a verdict as a denial. So the call gets no rule, and is an open denial
//     (pkg/history/event.go).
//
// In chained mode it also lets the packets pass that no policy can allow (pkg/chained/adopt).
//
// The commands that write or review policies leave it out. Those that tell verdicts, such as "weir why", do not.
// A comparison leaves it out if both sides have it.
package allowall
