// Package proxy is the agent's side of weir-proxy: it makes its network, starts the process, tells it the policy, and
// receives its reports.
//
// The Manager does nothing until an endpoint has an L7 set. Then Host loads the programs that redirect, makes the
// proxy's network and starts the process. The Manager sends the whole policy on each connection and after each change.
// It starts a dead proxy again, and stops one that has had no set, connection or learned address for ten minutes.
//
// pkg/endpoint/regenerator calls Prepare at the station redirect. Sets come from pkg/policy/repository, names from
// pkg/proxy/fqdn. pkg/proxy/wire has the messages.
//
// The proxy should know a set before the kernel has a line with it. But a proxy that is dead or stuck must not hold a
// policy back: the build then goes on, the flows that need the proxy are refused, and a warning tells it. Only a policy
// that the proxy rejects fails a build.
//
// # The proxy's network
//
// The proxy has a network namespace of its own, into which one veth leads from the node, which is the namespace of the
// calling thread. Every packet that enters by it is local there, and a program gives it to a listener. All that the
// proxy sends leaves by the same veth. The veth comes up only after its program is attached. Net.Ensure may be
// repeated, and repairs a deleted veth.
//
// # Whose DNS answers count
//
// The proxy knows only the rules of a query in progress. So it lists the servers whose answers it holds, and the
// TrustJudge compares each with the policy of each pod. A server that is a pod is judged by the labels that it had when
// it answered, so its answers outlive it. proxy/podnames applies the verdicts in the proxy.
//
//   - A pod keeps its own answers while a rule lets it reach their server. This holds for every server that mayTeach of
//     proxy/dns accepts.
//   - It gets the answers to other pods only if no other tenant can have chosen the server: its rule names that server
//     for DNS, or the server is the cluster's. A peer's server never is.
//
// # After a restart
//
// The proxy outlives the agent, which finds it by its socket. If the binary has changed, the agent starts a new proxy,
// and that one takes the listeners over. A bind mount keeps the namespace, and a pin keeps the program inside it. If
// the mount is gone, everything is made anew.
//
// The TrustJudge gives no verdict before Start, and none for a pod before its first build.
package proxy
