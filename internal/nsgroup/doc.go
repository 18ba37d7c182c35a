// Package nsgroup lets namespaces that come and go, such as previews, share their policies by a label.
//
// A suggestion takes all members of a group for one namespace, which has the group's name. Only at the end does each policy
// of that namespace become a clusterwide one, and such a policy is read back in the same way. So selectors,
// growth and comments need no second form, and a later run knows the group without a flag.
//
// Weir proposes a label but never chooses one, because env=prod is shared too, and whoever sets the label gains the rights.
package nsgroup
