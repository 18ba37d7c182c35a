// Package denials finds the rules that would allow the denied connections of one workload.
//
// Request.Plan takes the recent denials of a workload, and those of the callers that the user has named. It judges
// each by the policies, and returns a rule for every end that denies. Summary counts the denials that another command
// leaves out.
//
// With Request.Dismiss, the calls get deny rules instead, so that no list and no check names them again (dismiss.go).
//
// For "weir policy learn", Request.Opening writes the policy that lets a workload's calls pass, and Request.Learn
// treats these calls as denials.
//
// Package proposal chooses the kind of each rule. Another plugin may enforce the NetworkPolicies too, so a call needs
// rules for both engines (ends.go). A supplement that denies a call by itself is deleted instead of extended (leftover.go).
//
// # Neighbours
//
// Package suggest writes the rules, and package replay judges. Package amend puts the rules into files.
//
// # Rules
//
// A denial may be an attack, so nothing is allowed that the user has not named, and no widened row. A connection gets
// rules for all its ends or for none, and none under a deny rule. A new policy isolates no pod that was open, except the learner.
package denials
