// Package denials finds the rules that would allow the denied connections of one workload.
//
// Request.Plan takes the recent denials of a workload, and those of the callers that the user has named. It judges
// each by the policies, and returns a rule for every end that denies. Summary counts the denials that another command
// leaves out.
//
// For "weir policy learn", Request.Opening writes the policy that lets a workload's calls pass, and Request.Learn
// treats these calls as denials.
//
// Package placement chooses the kind of each rule. An end also gets a rule if only the NetworkPolicies alone deny
// there, unless the cluster is known to have no other engine. With a saved history, an end that the known policies do
// not isolate gets a rule only if it has recorded a denial.
//
// "weir policy suggest --denied" judges by the policies in force together with those of --into, so a second run adds
// nothing.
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
