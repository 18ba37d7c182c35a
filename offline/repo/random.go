package repo

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"text/template"
	"time"

	"github.com/Masterminds/sprig/v3"
	"helm.sh/helm/v4/pkg/chart/common"
	chart "helm.sh/helm/v4/pkg/chart/v2"
)

// started is what the function now gives to all charts.
var started = time.Now()

// markSuffix ends the name of a template that Helm runs just before the one with the rest of that name.
const markSuffix = " begins"

// markTemplates lets steadyFunctions know which template is running, which Helm's engine does not tell.
func markTemplates(ch *chart.Chart) {
	var marks []*common.File
	for _, t := range ch.Templates {
		marks = append(marks, &common.File{Name: t.Name + markSuffix, Data: []byte("{{ beginTemplate .Release.Name .Template.Name }}")})
	}
	ch.Templates = slices.Concat(ch.Templates, marks)

	for _, d := range ch.Dependencies() {
		markTemplates(d)
	}
}

// steadyFunctions replaces the random functions of charts, so that both sides of a comparison get the same names.
// A change may add a call, so a result depends only on the release, the template, and its earlier calls of the same form.
func steadyFunctions() template.FuncMap {
	var running string
	calls := map[string]int{}
	source := func(form ...any) *rand.Rand {
		key := fmt.Sprintln(running, form)
		calls[key]++
		return rand.New(rand.NewChaCha8(sha256.Sum256(fmt.Append(nil, key, calls[key]))))
	}
	text := func(name, alphabet string) func(int) string {
		return func(length int) string {
			random, out := source(name, length), make([]byte, length)
			for i := range out {
				out[i] = alphabet[random.IntN(len(alphabet))]
			}
			return string(out)
		}
	}

	const letters = "bcdghjkmpqvwxz" // they spell no word that YAML takes for a boolean or null
	functions := maps.Clone(slowFunctions())
	maps.Copy(functions, template.FuncMap{
		"beginTemplate": func(release, name string) string {
			running = release + " " + name
			clear(calls) // a chart may be rendered again without a template that fails
			return ""
		},
		"randAlphaNum": text("alphanumeric", letters),
		"randAlpha":    text("alphabetic", letters),
		"randAscii":    text("ASCII", letters),
		"randNumeric":  text("numeric", "123456789"),
		"uuidv4":       func() string { return text("UUID", "abcdef")(8) + "-0000-4000-8000-000000000000" },
		"randInt":      func(least, end int) int { return least + source(least, end).IntN(end-least) },
		"now":          func() time.Time { return started },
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
