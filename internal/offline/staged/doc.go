// Package staged says what the enforcement of some policies would do to recorded connections.
//
// It needs no staged kind of policy and no second verdict in the kernel: the history has all that a policy can see, so a
// file is judged against the last weeks at once, and nothing is applied that another plugin might enforce.
//
// A connection is unjudged if its verdict depends on something that the record lacks, such as a pod's address. The
// check repeats a suggestion's warnings about outside addresses without a name, missing namespaces, configured calls,
// closed backends of routes and monitors, idle workloads, unrecorded starts, single replicas and hostNetwork.
package staged
