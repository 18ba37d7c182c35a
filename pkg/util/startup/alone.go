package startup

import (
	"context"
	"slices"
)

// Alone returns a module together with the modules whose values it uses. Their values are
// made, but their steps do not run. So a test can start each module by itself.
func Alone(m Module, all []Module) []Module {
	out := []Module{m}
	named := func(name string) func(Step) bool { return func(s Step) bool { return s.Name == name } }
	for _, other := range all {
		if other.ID != m.ID {
			out = append(out, Module{ID: other.ID, Does: other.Does, Provide: other.Provide})
		}
	}
	for _, s := range m.Steps {
		for _, need := range s.Needs {
			if !slices.ContainsFunc(slices.Concat(m.Steps, out[1].Steps), named(need)) {
				out[1].Steps = append(out[1].Steps, Do(need, func(context.Context, *Start) error { return nil }))
			}
		}
	}
	return out
}
