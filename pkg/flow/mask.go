package flow

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/weirnet/weir/api/v1/gen"
)

// Mask selects fields of events. The zero value selects all.
type Mask struct{ paths []path }

// path is a field, by its JSON names and by its index in gen.Event.
type path struct {
	names []string
	index []int
}

// NewMask reads paths of JSON names, such as "source.pod". The error names an unknown one.
func NewMask(paths []string) (Mask, error) {
	var m Mask
	for _, text := range paths {
		p, t := path{names: strings.Split(text, ".")}, reflect.TypeFor[gen.Event]()
		for _, name := range p.names {
			i := slices.Index(jsonNames(t), name)
			if i < 0 {
				return Mask{}, fmt.Errorf("mask: a flow has no field %q; weir observe -o json shows the fields", text)
			}
			p.index, t = append(p.index, i), t.Field(i).Type
		}
		m.paths = append(m.paths, p)
	}
	return m, nil
}

// jsonNames returns the names of the fields of a JSON object; none for other types.
func jsonNames(t reflect.Type) (names []string) {
	for i := 0; t.Kind() == reflect.Struct && i < t.NumField() && t.Field(i).IsExported(); i++ {
		name, _, _ := strings.Cut(t.Field(i).Tag.Get("json"), ",")
		names = append(names, name)
	}
	return names
}

// Apply returns a value for a JSON encoder: time, type, and the selected fields that are set.
func (m Mask) Apply(e gen.Event) any {
	if len(m.paths) == 0 || e.Type == gen.EventLost {
		return &e
	}
	out := map[string]any{"time": e.Time, "type": e.Type}
	for _, p := range m.paths {
		if v := reflect.ValueOf(&e).Elem().FieldByIndex(p.index); !v.IsZero() {
			put(out, p.names, v.Interface())
		}
	}
	return out
}

func put(object map[string]any, names []string, value any) {
	if len(names) == 1 {
		object[names[0]] = value
		return
	}
	if object[names[0]] == nil {
		object[names[0]] = map[string]any{}
	}
	if inner, partial := object[names[0]].(map[string]any); partial { // otherwise the whole object is selected
		put(inner, names[1:], value)
	}
}
