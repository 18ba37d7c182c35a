// Package explain says why a connection is allowed or denied.
//
// # What
//
// From the resolved policy of each end it makes an Explanation: per direction the
// verdict, the rule that decided, the weaker rules that matched too, and the policies
// that isolate the pod.
//
// If the question has a Request, policy/l7 judges it wherever the connection passes the proxy.
//
// # Neighbours
//
// pkg/why gives it the policies of two endpoints, offline/simulate those of two
// ends; the API, "weir why" and "weir policy" print it.
//
// # Rules
//
// Pure. The first match of policy.Matching decides; this package makes no decision of its
// own. An end that is closed (pkg/ipcache) is denied without a match, even in audit mode.
//
// # Try it
//
//	go test ./pkg/policy/explain
//
// # JOIN internal/why/rejudge
//
// Package rejudge asks about a recorded connection again, also with policies that are not in force.
//
// A proposed policy is tried as the text that the user would copy, so that a mistake in writing it shows too.
// Agents and the page of a folder share this code, because only they have the identities and the other policies.
package explain
