package repo

import (
	"fmt"
	"maps"
	"reflect"
	"strings"
	"sync"
	"text/template"
	"time"

	"github.com/Masterminds/sprig/v3"

	"github.com/weirnet/weir/internal/offline/manifests"
)

// started is what the function now gives to all charts.
var started = time.Now()

// steadyFunctions replaces the random functions of charts, so that both sides of a comparison get the same names.
// A result must not depend on earlier calls, because a change may add one. called is set by those that can make a name.
func steadyFunctions(called *bool) template.FuncMap {
	text := func(alphabet string) func(int) string {
		return func(length int) string {
			*called = true
			return strings.Repeat(alphabet, 1+length/len(alphabet))[:length]
		}
	}
	letters := text("xkqzvbwmtd")

	functions := maps.Clone(slowFunctions())
	maps.Copy(functions, template.FuncMap{
		"randAlphaNum": letters,
		"randAlpha":    letters,
		"randAscii":    letters,
		"randNumeric":  text("739184625"),
		"uuidv4":       func() string { return text("c4e1a7b9")(8) + "-0000-4000-8000-000000000000" },
		"randInt": func(least, _ int) int {
			*called = true
			return least
		},
		"now": func() time.Time { return started },
	})
	return functions
}

// slowFunctions make keys and hashes only once, because the gate renders a chart many times.
var slowFunctions = sync.OnceValue(func() template.FuncMap {
	functions := template.FuncMap{}
	for name, function := range sprig.TxtFuncMap() {
		if strings.HasPrefix(name, "gen") || name == "bcrypt" || name == "htpasswd" || name == "derivePassword" {
			functions[name] = remembering(reflect.ValueOf(function)).Interface()
		}
	}
	return functions
})

// remembering returns a function that calls another one once for equal arguments.
func remembering(function reflect.Value) reflect.Value {
	var results sync.Map
	return reflect.MakeFunc(function.Type(), func(args []reflect.Value) []reflect.Value {
		var key []byte
		for _, arg := range args {
			key = fmt.Appendf(key, "%#v ", arg.Interface())
		}

		call, _ := results.LoadOrStore(string(key), sync.OnceValue(func() []reflect.Value { return function.Call(args) }))
		return call.(func() []reflect.Value)()
	})
}

// separateNames numbers the workloads to which the random functions have given the same name.
func separateNames(objects []*object) {
	count := map[string]int{}
	for _, o := range objects {
		if !o.IsWorkload() || o.Name() == "" {
			continue
		}
		id := o.id("")
		count[id]++
		if count[id] > 1 {
			manifests.Field(o.Node, "metadata", "name").Value += fmt.Sprint("-", count[id])
		}
	}
}
