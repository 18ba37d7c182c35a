//go:build !faults

package fault

import "fmt"

// Around calls step.
func Around(kind, name string, step func() error) error { return step() }

// After does nothing.
func After(kind string, object fmt.Stringer) {}
