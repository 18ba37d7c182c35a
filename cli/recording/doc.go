// Package recording fetches recorded traffic and judges it. Several commands and the UI ask the same questions about it,
// so the package knows no flag library and prints nothing.
//
// Traffic comes from a File, or from Agents: those of a cluster, the local one, or a relay.
//
//	question                                  asked by                 answered by
//	which policies allow it?                  policy suggest           Recording.SuggestAndJudge
//	which rules allow a workload's denials?   policy suggest --denied  PlanDenied
//	what would enforcement or new files end?  check enforcement        Check.Run
//	the same, for each map of the page        ui --live -f             Unapplied
//	what would a change of a folder end?      policy diff, policy ci   File.ReadForReplay
//
// The packages below offline/ hold the pure logic. This one gathers their input, and decides whether an answer
// can be given although a node or a kind of object is missing.
package recording
