// Package explain says why a connection is allowed or denied. pkg/why gives it the policies of two endpoints, and
// offline/simulate those of two ends. The API, "weir why" and "weir policy" print the result.
//
// From the resolved policy of each end it makes an Explanation: per direction the verdict, the rule that decided, the
// weaker rules that matched too, and the policies that isolate the pod. If the question has a Request, pkg/policy/l7
// judges it wherever the connection passes the proxy.
//
// A recorded connection can be judged again, also with policies that are not in force (rejudge.go). A proposed policy
// is tried as the text that the user would copy, so that a mistake in writing it shows too. Agents and the page of a
// folder share this code, because only they have the identities and the other policies.
//
// # Rules
//
// The package is pure. The first match of policy.Matching decides, so it makes no decision of its own. An end that is
// closed (pkg/ipcache) is denied without a match, even in audit mode.
package explain
