// Package gate holds what makes a check of changes bearable for a repository: its settings in one
// file, and the comparison of findings before and after a change.
//
// Load and Save handle the file .weir.yaml. Changes lists how two versions of it differ. Added
// returns the findings that a change adds.
//
// # Neighbours
//
// offline/workspace turns the settings into options of offline/repo.
//
// # Rules
//
// The file comes with the change that it judges. So every difference counts as weakening the gate,
// unless it is known to tighten it.
package gate
