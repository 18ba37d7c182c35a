package k8s

import (
	"encoding"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/util/intstr"
)

// jsonObject is the JSON form of a struct or of a typed map. It is cheaper than a map.
type jsonObject []jsonField

type jsonField struct {
	name   string
	value  any
	member *member // nil in a map
	line   int
}

// jsonList is the JSON form of a typed list. Its fields have no names.
type jsonList []jsonField

func (l jsonList) values() []any {
	out := make([]any, len(l))
	for i, f := range l {
		out[i] = f.value
	}
	return out
}

// MarshalJSON writes the values as one list.
func (l jsonList) MarshalJSON() ([]byte, error) { return json.Marshal(l.values()) }

func (o jsonObject) asMap() map[string]any {
	m := make(map[string]any, len(o))
	for _, f := range o {
		m[f.name] = f.value
	}
	return m
}

// MarshalJSON writes the fields as one object.
func (o jsonObject) MarshalJSON() ([]byte, error) { return json.Marshal(o.asMap()) }

// fill sets what a pointer points to from the JSON form of a value.
func fill(into, tree any) error {
	text, err := json.Marshal(tree)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

// assign does the same as fill for a value that the checker has accepted, and reports whether
// it succeeded. It copies the common values directly, which is several times faster,
// and leaves all other values to fill.
func assign(v reflect.Value, tree any) bool {
	object, isObject := tree.(jsonObject)
	list, isList := tree.(jsonList)
	text, isText := tree.(string)
	number, isInt := tree.(int64)
	switch {
	case isInt && v.Type() == intOrString:
		v.Set(reflect.ValueOf(intstr.FromInt32(int32(number))))
		return true
	case isText && v.Type() == intOrString:
		v.Set(reflect.ValueOf(intstr.FromString(text)))
		return true
	case tree != nil && v.Kind() == reflect.Pointer && v.IsNil():
		v.Set(reflect.New(v.Type().Elem()))
		return assign(v.Elem(), tree)
	case isInt && v.CanInt():
		v.SetInt(number)
		return true
	case isText && v.Kind() == reflect.String:
		v.SetString(text)
		return true
	case isList && v.Kind() == reflect.Slice && v.IsNil():
		v.Set(reflect.MakeSlice(v.Type(), len(list), len(list)))
		for i, item := range list {
			if !assign(v.Index(i), item.value) {
				return false
			}
		}
		return true
	case isObject && v.Kind() == reflect.Struct:
		for _, f := range object {
			if field, err := v.FieldByIndexErr(f.member.index); err != nil || !assign(field, f.value) {
				return false
			}
		}
		return true
	case isObject && v.Type() == reflect.TypeFor[map[string]string]() && v.IsNil():
		m := make(map[string]string, len(object))
		for _, f := range object {
			m[f.name], _ = f.value.(string) // or null
		}
		v.Set(reflect.ValueOf(m))
		return true
	}
	return fill(v.Addr().Interface(), tree) == nil
}

// shape says how a type is read from JSON.
type shape struct {
	readsItself bool               // the type decodes its own JSON
	fields      map[string]*member // of a struct, those of inlined structs included
	names       []string           // of the fields, sorted
	partial     bool               // the struct embeds Partial
}

// member is a field of a struct.
type member struct {
	typ   reflect.Type
	index []int // for reflect.Value.FieldByIndex
}

// shapes caches the results of shapeOf, because all objects use the same few types.
var shapes sync.Map

// readsItself reports whether a type decodes its own JSON.
func readsItself(t reflect.Type) bool {
	return (t.Kind() == reflect.Struct || t.PkgPath() != "") && shapeOf(t).readsItself // other types have no methods
}

// shapeOf returns the shape of a type; not to be changed.
func shapeOf(t reflect.Type) *shape {
	if known, ok := shapes.Load(t); ok {
		return known.(*shape)
	}
	p := reflect.PointerTo(t)
	s := &shape{readsItself: p.Implements(reflect.TypeFor[json.Unmarshaler]()) || p.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())}
	if t.Kind() == reflect.Struct {
		s.fields = fieldsOf(t)
		s.names = slices.Sorted(maps.Keys(s.fields))
		f, ok := t.FieldByName("Partial")
		s.partial = ok && f.Type == reflect.TypeFor[Partial]()
	}
	shapes.Store(t, s)
	return s
}

func fieldsOf(t reflect.Type) map[string]*member {
	out := map[string]*member{}
	for i := range t.NumField() {
		f := t.Field(i)
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case name == "-" || !f.IsExported():
		case name == "" && f.Anonymous:
			ft := f.Type
			if ft.Kind() == reflect.Pointer {
				ft = ft.Elem()
			}
			for name, inner := range shapeOf(ft).fields {
				if _, hidden := out[name]; !hidden {
					out[name] = &member{inner.typ, append([]int{i}, inner.index...)}
				}
			}
		case name == "":
			out[f.Name] = &member{f.Type, f.Index}
		default:
			out[name] = &member{f.Type, f.Index}
		}
	}
	return out
}
