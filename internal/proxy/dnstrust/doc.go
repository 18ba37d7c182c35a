// Package dnstrust decides whose DNS answers count for which pod.
//
// The proxy knows only the rules of a query in progress. So it lists the servers whose answers
// it holds, and the Judge compares each with the policy of each pod. A server that is a pod is
// judged by the labels that it had when it answered, so its answers outlive it.
//
// # Neighbours
//
// pkg/proxy carries the list and the verdicts. internal/proxy/podnames applies them in the proxy.
//
// # Rules
//
//   - A pod keeps its own answers while a rule lets it reach their server. This holds for every
//     server that mayTeach of pkg/proxy/dns accepts.
//   - It gets the answers to other pods only if no other tenant can have chosen the server: its
//     rule names that server for DNS, or the server is the cluster's. A peer's server never is.
//
// # After a restart
//
// There is no verdict before Start, and none for a pod before its first build.
package dnstrust
