// Package clauses compares policies by what they say, whichever pods exist.
//
// Of splits policies into clauses: each has one subject, direction, peer, port and request, or only isolates. So rules
// that were reordered, merged or moved to another policy give the same clauses. A Set tells whether one of its clauses
// says at least as much as another. A Change lists what it stops allowing, and for which of the known workloads.
//
// Verdicts cannot do this job, because they need pods, and the workload that loses a rule often has none at the moment.
//
// A Set errs towards "not covered". It does not add several narrow clauses up to a wide one, and it compares the
// regular expressions of HTTP rules as text.
package clauses
