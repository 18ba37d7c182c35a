//go:build !faults

package fault

// Around calls step.
func Around(kind, name string, step func() error) error { return step() }
