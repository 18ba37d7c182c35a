// Package pernamespace lets suggested policies cover whole namespaces. It recognises the policies of
// "weir policy suggest --per-namespace", keeps them away from the pods that the user has closed, and groups namespaces
// that share their policies.
//
// A policy of --per-namespace isolates the ingress of a namespace, or of a group of them. It has two fixed rules, for
// the pods of its own namespace and for the nodes, and then rules that each name a client's namespace and a port. A
// trusted client has one rule without ports. A Service that is open to all has a policy of its own, which isolates nothing.
//
// The policies themselves remember how finely a namespace is protected, so no flag has to be repeated. A namespace is
// coarse while its policy has the rule for its own pods. Tightening removes all rules but that for the nodes.
//
// Allow rules add up, so the policy would open every pod that a policy of the user isolates. Its selector therefore
// negates one requirement of each such policy. That holds for later pods too, but may leave out some others. The known
// ones among those get a further policy of the same kind. A later run removes the negation once no such policy needs it.
//
// offline/suggest writes the policies, and offline/denials adds to them. offline/lint and offline/staged report a
// policy that has come to widen one of the user's, and a rule of the user that undoes a tightening.
//
// # Groups
//
// Namespaces that come and go, such as previews, form a Group by a label. A suggestion takes all members of a group for
// one namespace, which has the group's name. Only at the end does each policy of that namespace become a clusterwide
// one, and such a policy is read back in the same way. So selectors, growth and comments need no second form, and a
// later run knows the group without a flag.
//
// Weir proposes a label but never chooses one, because env=prod is shared too, and whoever sets the label gains the
// rights.
package pernamespace
