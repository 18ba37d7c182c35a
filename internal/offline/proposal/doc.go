// Package proposal holds suggested policies as a reviewer gets them, and writes them as YAML.
//
// A Proposal has one policy for each workload, with a comment for each rule. YAML writes it as
// one text, and Files as NAMESPACE/WORKLOAD.yaml. An object that a directory has already is
// replaced where it stands, so that the difference shows only what has changed.
//
// # Neighbours
//
// Package suggest makes a Proposal. "weir policy suggest" reads and writes the files.
//
// # Rules
//
// Pure. The texts are in the form of "weir policy fmt". Files holds no time, so the same record
// gives the same files. It keeps every document that it does not replace.
package proposal
