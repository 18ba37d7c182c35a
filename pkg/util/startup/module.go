package startup

import (
	"context"
	"fmt"
	"io"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/cilium/hive"
	"github.com/cilium/hive/cell"
)

// Module is a part of a program, with the values that it provides and its steps at the
// start.
type Module struct {
	ID      string // small letters, for log lines
	Does    string // for people; letters, digits and spaces
	Provide []any  // constructors; they may open and read, and start nothing
	Invoke  []any  // functions that connect the values with each other, before the first step
	Steps   []Step
}

func (m Module) cell() cell.Cell {
	cells := []cell.Cell{cell.Provide(m.Provide...), cell.Invoke(m.Invoke...)}
	for _, s := range m.Steps {
		cells = append(cells, cell.Invoke(s.bind))
	}
	return cell.Module(m.ID, m.Does, cells...)
}

// Do returns a step whose function gets a value of a module. It can get several values as
// the fields of a struct with cell.In.
func Do[T any](name string, run func(context.Context, T) error, needs ...string) Step {
	s := Step{Name: name, Needs: needs}
	s.bind = func(to *Start, with T) {
		bound := s
		bound.Run = func(ctx context.Context) error { return run(ctx, with) }
		to.steps = append(to.steps, bound)
	}
	return s
}

// Await returns a step like Do, but without a time limit.
func Await[T any](name string, run func(context.Context, T) error, needs ...string) Step {
	return Do(name, func(_ context.Context, with loop[T]) error { return run(with.Start.ctx, with.With) }, needs...)
}

// Loop returns a step that starts a function which runs until the program stops. The next
// step does not wait for it. If the function returns an error, the program ends.
func Loop[T any](name string, run func(context.Context, T) error, needs ...string) Step {
	return Do(name, func(_ context.Context, with loop[T]) error {
		with.Start.Go(name, func(ctx context.Context) error { return run(ctx, with.With) })
		return nil
	}, needs...)
}

// Repeat returns a Loop that calls a function every d. A failure is logged, and the
// function is called again.
func Repeat[T any](name string, d time.Duration, run func(context.Context, T) error, needs ...string) Step {
	return Loop(name, func(ctx context.Context, with loop[T]) error {
		with.Start.Every(ctx, d, func(ctx context.Context) error { return run(ctx, with.With) })
		return nil
	}, needs...)
}

type loop[T any] struct {
	cell.In
	Start *Start
	With  T
}

// slow is how long making a value must take to be logged at level info.
const slow = time.Second

// Hive combines modules. Its start returns when all values are made; the steps then run
// in the background.
func Hive(s *Start, modules []Module) *hive.Hive {
	cells := []cell.Cell{cell.Provide(func() *Start { return s })}
	for _, m := range modules {
		cells = append(cells, m.cell())
	}
	// The last hook stops first, so that no step runs any more when the modules close.
	options := hive.DefaultOptions()
	options.LogThreshold = slow
	return hive.NewWithOptions(options, append(cells, cell.Invoke(func(lc cell.Lifecycle) {
		lc.Append(cell.Hook{OnStart: func(cell.HookContext) error { s.begin(); return nil }, OnStop: func(cell.HookContext) error { s.end(); return nil }})
	}))...)
}

// Print writes all modules, each with the modules whose values it uses, and all steps in
// their order, each with the steps that it needs.
func Print(w io.Writer, modules []Module) error {
	var steps []Step
	for _, m := range modules {
		steps = append(steps, m.Steps...)
	}
	ordered, err := Order(steps)
	if err != nil {
		return err
	}
	lines := []string{"Modules (<- those whose values it uses):"}
	for _, m := range modules {
		lines = append(lines, fmt.Sprintf("  %-10s %s%s", m.ID, m.Does, behind(uses(m, modules))))
	}
	lines = append(lines, "", "Steps of the start (<- those that it waits for):")
	for i, s := range ordered {
		lines = append(lines, fmt.Sprintf("  %2d. %s%s", i+1, s.Name, behind(s.Needs)))
	}
	_, err = fmt.Fprintln(w, strings.Join(lines, "\n"))
	return err
}

func behind(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return "  <- " + strings.Join(names, ", ")
}

// uses returns the names of the modules whose values a module uses.
func uses(m Module, all []Module) (out []string) {
	var takes []reflect.Type
	for _, f := range slices.Concat(m.Provide, m.Invoke) {
		takes = append(takes, values(f, reflect.Type.NumIn, reflect.Type.In)...)
	}
	for _, s := range m.Steps {
		takes = append(takes, values(s.bind, reflect.Type.NumIn, reflect.Type.In)...)
	}
	for _, other := range all {
		if other.ID == m.ID {
			continue
		}
		for _, f := range other.Provide {
			if slices.ContainsFunc(values(f, reflect.Type.NumOut, reflect.Type.Out), func(t reflect.Type) bool { return slices.Contains(takes, t) }) {
				out = append(out, other.ID)
				break
			}
		}
	}
	return out
}

// values returns the types of a function's parameters or results. For structs that hive
// fills in, it returns the types of the fields.
func values(f any, number func(reflect.Type) int, at func(reflect.Type, int) reflect.Type) (out []reflect.Type) {
	t := reflect.TypeOf(f)
	for i := range number(t) {
		out = append(out, flat(at(t, i))...)
	}
	return out
}

func flat(t reflect.Type) []reflect.Type {
	if t.Kind() != reflect.Struct || t.NumField() == 0 || t.Field(0).Type != reflect.TypeFor[cell.In]() {
		return []reflect.Type{t}
	}
	var out []reflect.Type
	for i := 1; i < t.NumField(); i++ {
		out = append(out, flat(t.Field(i).Type)...)
	}
	return out
}
