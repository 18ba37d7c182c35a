package gate

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Change is a key whose value differs between two versions of the settings.
type Change struct {
	Text    string
	Weakens bool // something that failed before may pass now
}

// Changes compares two versions of the settings.
func Changes(old, now Settings) (out []Change) {
	tightens := map[string]bool{
		"fail-on-diff":   slices.Index(DiffLevels, now.FailOnDiff) > slices.Index(DiffLevels, old.FailOnDiff),
		"skip-remote":    !now.SkipRemote,
		"partial-charts": !now.PartialCharts,
		"ignore":         isSubset(now.Ignore, old.Ignore),
		"exclude":        isSubset(now.Exclude, old.Exclude),
		"skip-kind":      isSubset(now.SkipKinds, old.SkipKinds),
		"unknown-var":    isSubset(now.UnknownVars, old.UnknownVars),
		"peer":           isSubset(entries(old.Peers), entries(now.Peers)),
	}

	for _, field := range reflect.VisibleFields(reflect.TypeFor[Settings]()) {
		key, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		was, is := show(reflect.ValueOf(old).FieldByIndex(field.Index)), show(reflect.ValueOf(now).FieldByIndex(field.Index))
		if was != is {
			out = append(out, Change{fmt.Sprintf("%s changes from %s to %s", key, was, is), !tightens[key]})
		}
	}
	return out
}

func show(v reflect.Value) string {
	if v.Kind() == reflect.Bool {
		return fmt.Sprint(v)
	}
	return strings.TrimPrefix(fmt.Sprintf("%q", v.Interface()), "map")
}

func entries(m map[string]string) (out []string) {
	for key, value := range m {
		out = append(out, key+"="+value)
	}
	return out
}

func isSubset(some, all []string) bool {
	return !slices.ContainsFunc(some, func(one string) bool { return !slices.Contains(all, one) })
}
