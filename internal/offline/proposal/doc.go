// Package proposal holds suggested policies as a reviewer gets them, and writes them as YAML.
//
// A Proposal has one policy for each workload, with a comment for each rule. A policy of an earlier run is marked as
// kept, and tells which of its rules are new.
//
// # Neighbours
//
// Package suggest makes a Proposal. "weir policy suggest" prints it, or gives it to package amend.
//
// # Rules
//
// Pure. The texts are in the form of "weir policy fmt". A policy holds no time, so the same record gives the same text.
package proposal
