// Package suggest makes narrow policies that let recorded flows pass, now and after ordinary changes.
//
// FromEvents takes events, which offline/traffic has summed up, and returns policy objects. It makes one policy for each
// workload, whose selector offline/inventory chooses. The policy isolates the pods in the directions in which events
// have a verdict, and allows the flows that passed, and DNS if asked. Events of the proxy become HTTP and DNS rules,
// and an address that the pods looked up becomes toFQDNs. With the objects of a cluster, it also allows the calls that
// are rare but certain, such as those of a webhook.
//
// A later run can keep the earlier suggestions (earlier.go). It then replays the record against them, and adds rules
// only for what they deny (grow.go), so that a short record takes nothing away and the user's edits stay.
//
// A coarse namespace gets one policy instead (coarse.go), whose rules join the flows of its workloads. The earlier
// suggestions decide which namespaces are coarse (levels.go). The user may trust clients on every port (trust.go) and
// open Services to all pods (opentoall.go). A first run proposes both, but never chooses them (offer.go).
//
// A record shows only what has happened, so a rule that is too exact breaks at the next ordinary change. Rules are
// therefore widened where the record shows such a change coming: for a pod that moves to another node (lasting.go), for
// ports that change (ports.go, ephemeral.go), for labels that the user ignores (ignored.go), for scrapers
// (namespaces.go), and for namespaces that come and go (nsgroups.go). Where no rule is sure to last, the user gets a
// warning (warn.go).
//
// JudgeSettled tests a suggestion on the later part of its own record. It suggests policies from the first two thirds
// of the covered time, and replays the connections that were made after that. A workload is settled if its policy
// allows all of those, and still changing if it does not. "weir policy suggest", "weir check enforcement" and the map
// show the report.
//
// # Rules
//
//   - The package is pure, and gives the same output for the same flows in any order.
//   - A flow that one end denied is not allowed. A flow that passed only in audit mode is allowed, with a note.
//   - Pods are distinguished only by their labels: all replicas may do what one of them did.
//   - If no event has a verdict for a direction of some pods, there is no policy for that direction.
//   - If a rule cannot be exact, it allows more, with a note.
//   - JudgeSettled judges a workload only if it had connections in both parts, and none in a record of less than an
//     hour. Connections that were always denied do not count.
package suggest
