// Package diagnosis keeps a problem of the input as fields, and makes its sentence last. Commands show
// different parts of one problem; if they cut these out of its sentence, rewording would change their behaviour.
//
// Parts holds the kind, the cause and the fix of a problem. WithFix and Of carry the last two in an error.
//
// # Neighbours
//
// It travels beside the sentence in k8s.FieldError, source.Problem and repo.Gap. Lint, the gate and the check of a migration read it.
//
// # Rules
//
// Code decides by the Kind, never by words. A problem that is only ever printed whole needs no Parts.
//
// # Try it
//
//	bin/weir policy lint -o json cli/cmd/testdata/traps
package diagnosis
