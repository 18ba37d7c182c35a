// Package settled tests a suggestion on the later part of its own record.
//
// Judge suggests policies from the first two thirds of the covered time, and replays the connections that were made
// after that. A workload is settled if its policy allows all of those, and still changing if it does not.
//
// # Neighbours
//
// Package suggest writes the policies and package replay judges. weir policy suggest, weir check enforcement and
// the map show the report.
//
// # Rules
//
// A workload is judged only if it had connections in both parts. A record of less than an hour judges none.
// Connections that were always denied do not count.
package settled
