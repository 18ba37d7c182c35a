package k8s

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	npapi "sigs.k8s.io/network-policy-api/apis/v1beta1"

	"github.com/weirnet/weir/pkg/policy/api"
)

// kindsRead are all kinds that are read from a text, with what they are read into.
var kindsRead = []struct {
	apiVersion, kind string
	empty            func() any
}{
	{"networking.k8s.io/v1", KindNetworkPolicy, func() any { return new(networkingv1.NetworkPolicy) }},
	{api.APIVersion, api.KindNamespaced, func() any { return new(api.CiliumNetworkPolicy) }},
	{api.APIVersion, api.KindClusterwide, func() any { return new(api.CiliumClusterwideNetworkPolicy) }},
	{npapi.GroupName + "/v1beta1", KindClusterNetworkPolicy, func() any { return new(npapi.ClusterNetworkPolicy) }},
	{api.APIVersion, api.KindCIDRGroup, func() any { return new(api.CiliumCIDRGroup) }},
	{"v1", "Pod", func() any { return new(corev1.Pod) }},
	{"v1", "Namespace", func() any { return new(corev1.Namespace) }},
	{"v1", "Node", func() any { return new(corev1.Node) }},
	{"v1", KindService, func() any { return new(corev1.Service) }},
	{"discovery.k8s.io/v1", "EndpointSlice", func() any { return new(discoveryv1.EndpointSlice) }},
}

// place is a field of a kind: the keys that lead to it, "-" for the element of a list.
type place struct {
	steps []string
	t     reflect.Type
}

// path is the place as errors write it.
func (p place) path() string {
	out := ""
	for _, s := range p.steps {
		if s == "-" {
			out += "[0]"
		} else {
			out = join(out, s)
		}
	}
	return out
}

// text is a document that has the value at the place, a step a line; line is the
// value's.
func (p place) text(apiVersion, kind, value string) (text string, line int) {
	text = "apiVersion: " + apiVersion + "\nkind: " + kind + "\n"
	for depth, s := range p.steps {
		if text += strings.Repeat("  ", depth) + s; s != "-" {
			text += ":"
		}
		if depth == len(p.steps)-1 {
			text += " " + value
		}
		text += "\n"
	}
	return text, 2 + len(p.steps)
}

// places returns every field below a type, of lists and of maps one member. The
// structs in done are not looked into; where it is not nil, each is looked into once.
func places(t reflect.Type, steps []string, into *[]place, done map[reflect.Type]bool) {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if len(steps) > 0 {
		*into = append(*into, place{slices.Clone(steps), t})
	}
	if shapeOf(t).readsItself || done[t] {
		return
	}
	if done != nil && t.Kind() == reflect.Struct {
		done[t] = true
	}
	switch t.Kind() {
	case reflect.Slice:
		places(t.Elem(), append(steps, "-"), into, done)
	case reflect.Map:
		places(t.Elem(), append(steps, "k"), into, done)
	case reflect.Struct:
		for name, field := range shapeOf(t).fields {
			ft := field.typ
			if len(steps) > 0 || name != "apiVersion" && name != "kind" {
				places(ft, append(steps, name), into, done)
			}
		}
	}
}

// placesOf returns the places of a kind: of a policy every one, of others, whose
// structs are many and deep, every field of every struct at one place.
func placesOf(apiVersion, kind string, into any) (all []place) {
	var done map[reflect.Type]bool
	if !(Document{APIVersion: apiVersion, Kind: kind}).IsPolicy() {
		done = map[reflect.Type]bool{}
	}
	places(reflect.TypeOf(into), nil, &all, done)
	return all
}

// wrongValues are values of every kind that YAML has.
var wrongValues = []string{
	"tbd", `"80"`, "true", "yes", "80", "-1", "80.5", "99999999999", "99999999999999999999", ".nan", ".inf", "2020-01-01", "!!binary aGk=",
	"!own x", "[tbd]", "[[1]]", "[80]", "{k: [tbd]}", "{<<: {a: b}}", "{? [a] : b}", "[true, 80.5]", "!!int tbd", "!!bool tbd", "!!float tbd",
}

// never reports whether a value is of a kind that a field of the type takes under no circumstance.
func never(t reflect.Type, value string) bool {
	list, mapping := strings.HasPrefix(value, "["), strings.HasPrefix(value, "{")
	number := slices.Contains([]string{"80", "-1"}, value)
	switch t {
	case intOrString:
		return !number && value != "tbd" && value != `"80"`
	case reflect.TypeFor[metav1.Time](), reflect.TypeFor[metav1.MicroTime]():
		return value != "2020-01-01"
	case reflect.TypeFor[resource.Quantity]():
		return list || mapping || value == "true" || value == "tbd"
	}
	if shapeOf(t).readsItself {
		return false
	}
	switch t.Kind() {
	case reflect.Slice:
		return !list
	case reflect.Map, reflect.Struct:
		return !mapping
	case reflect.String:
		return value != "tbd" && value != `"80"`
	case reflect.Bool:
		return value != "true"
	case reflect.Int32:
		return !number
	case reflect.Int64:
		return !number && value != "99999999999"
	}
	return false
}

// goWords are words of Go's libraries that say nothing to who wrote the text.
var goWords = []string{"json:", "unmarshal", "Go struct", "Go value", "strconv", "yaml:", "reflect", "panic", "parsing time", "int32", "%!"}

// sayWhere asks of every part of an error for file, line and next step, and for no word of Go.
func sayWhere(t *testing.T, err error, text string) (all []*FieldError) {
	t.Helper()
	for _, fe := range fieldErrors(t, err, "f.yaml", lineCount([]byte(text))) {
		if fe.Line == 0 || !strings.Contains(fe.Problem, "; ") || slices.ContainsFunc(goWords, func(w string) bool { return strings.Contains(fe.Problem, w) }) {
			t.Fatalf("%v has no line, no next step or a word of Go\n%s", fe, text)
		}
		all = append(all, fe)
	}
	return all
}

func TestN60EveryFieldOfEveryKindRefusesAWrongKindOfValueByName(t *testing.T) {
	tried := 0
	for _, k := range kindsRead {
		all := placesOf(k.apiVersion, k.kind, k.empty())
		require.NotEmpty(t, all)
		for _, p := range all {
			for _, value := range wrongValues {
				tried++
				text, line := p.text(k.apiVersion, k.kind, value)
				docs, err := Split([]byte(text), "f.yaml")
				if err != nil || len(docs) != 1 {
					t.Fatalf("%d documents, %v\n%s", len(docs), err, text)
				}
				err = docs[0].Decode(k.empty())
				said := sayWhere(t, err, text)
				for _, fe := range said {
					if !strings.HasPrefix(fe.Path, p.path()) || fe.Line != line {
						t.Fatalf("%v is not about %s in line %d\n%s", fe, p.path(), line, text)
					}
				}
				if len(said) == 0 && never(p.t, value) {
					t.Fatalf("%s takes %s\n%s", p.path(), value, text)
				}
				if err == nil && docs[0].IsPolicy() {
					o, err := docs[0].Policy()
					if err == nil {
						_, err = Translate(o, Options{})
					}
					sayWhere(t, err, text)
				}
			}
		}
	}
	require.Greater(t, tried, 10_000, "the kinds have more fields")
}

func TestN60TypesThatReadThemselvesSayWhatTheyTake(t *testing.T) {
	for _, k := range kindsRead {
		all := placesOf(k.apiVersion, k.kind, k.empty())
		for _, p := range all {
			if !shapeOf(p.t).readsItself || p.t == reflect.TypeFor[metav1.FieldsV1]() {
				continue // FieldsV1 takes anything
			}
			require.Contains(t, forms, p.t, "%s of %s", p.path(), k.kind)
		}
	}
}

func TestN60PortsOfAWrongKind(t *testing.T) {
	const head = "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: web, namespace: shop}\nspec:\n" +
		"  podSelector: {}\n  ingress:\n    - ports:\n        - protocol: TCP\n          port: "
	for value, want := range map[string]string{
		"[tbd]":       "is a list; give an integer or a name",
		"{a: 80}":     "is a mapping; give an integer or a name",
		"80.5":        "is the number 80.5; give an integer or a name",
		"80.0":        "is the number 80.0; give an integer or a name",
		"true":        "is the boolean true; give an integer or a name",
		"99999999999": "is the number 99999999999; give a number in the range of the field (for a port, 1 to 65535)",
		"on":          `is not read as text by every YAML parser; write "on" in quotes`,
		`"80"`:        `"80" is text; write the number without quotes`,
		"70000":       "is 70000; give a number from 1 to 65535",
	} {
		_, err := translateText(head + value + "\n")
		require.EqualError(t, err, "f.yaml:9: NetworkPolicy shop/web: spec.ingress[0].ports[0].port: "+want, value)
	}
	for _, value := range []string{"80", "http", "0x50"} {
		_, err := translateText(head + value + "\n")
		require.NoError(t, err, value)
	}
}

func translateText(text string) (any, error) {
	objects, err := Decode([]byte(text), "f.yaml")
	if err != nil {
		return nil, err
	}
	return TranslateAll(objects, Options{})
}

func TestN60WhatIsNoObjectOrNoYAMLSaysWhere(t *testing.T) {
	const head = "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: a}\nspec:\n  podSelector: {}\n"
	for _, tt := range []struct{ name, text, want string }{
		{"a tab", head + "  ingress:\n\t- ports: []\n", "f.yaml:7: not readable as YAML: the line is indented with a tab; use spaces instead"},
		{"a tab behind a dash", head + "  ingress:\n  -\tports: []\n", "f.yaml:7: not readable as YAML: the line is indented with a tab; use spaces instead"},
		{"a tab in the first line", "\tkind: Pod\n", "f.yaml:1: not readable as YAML: the line is indented with a tab; use spaces instead"},
		{"a tab that goes on with a value", head + "  ingress:\n    - ports:\n      - port: 80\n\t\tprotocol: TCP\n",
			"f.yaml:9: not readable as YAML: the line is indented with a tab; use spaces instead"},
		{"a control character", head + "# \x01\n", "f.yaml:6: not readable as YAML: a byte is not valid text; remove it, or save the file as UTF-8"},
		{"a byte that is no UTF-8", head + "# \xe4\n", "f.yaml:6: not readable as YAML: a byte is not valid text; remove it, or save the file as UTF-8"},
		{"an alias of nothing", head + "  ingress: *all\n",
			"f.yaml:6: not readable as YAML: the alias *all has no anchor before it in the document; write the value itself, or put &all before the intended value"},
		{"a bracket in the first line", "{", "f.yaml:1: not readable as YAML: a value is missing; check indentation, brackets and quotes around this line"},
		{"a list as a key", head + "  ? [a]\n  : b\n", "f.yaml:6: NetworkPolicy a: spec: has a list as a key; use the name of a field"},
		{"a kind that is a number", "apiVersion: v1\nkind: 3\n", "f.yaml:2: kind: is the number 3; give it as text"},
		{"a version that is a list", "kind: Pod\napiVersion:\n- v1\n", "f.yaml:3: Pod: apiVersion: is a list; give it as text"},
		{"a kind that is empty", "apiVersion: v1\nkind: ''\n", "f.yaml:2: kind: is empty; give it as text"},
		{"a list without items", "apiVersion: v1\nkind: List\n", "f.yaml:1: List: items: is missing; give a list of objects"},
		{"a list of text", "apiVersion: v1\nkind: List\nitems: tbd\n", `f.yaml:3: List: items: is the text "tbd"; give a list of objects`},
		{"an item that is null", "apiVersion: v1\nkind: List\nitems:\n-\n", "f.yaml:4: items[0]: is null, not a Kubernetes object with apiVersion and kind; remove it from the input, or correct it"},
		{"a list in a list", "apiVersion: v1\nkind: List\nitems:\n- {apiVersion: v1, kind: List, items: []}\n",
			"f.yaml:4: List: items[0]: is a list inside a list; move its items to the outer list"},
		{"an item without kind", "apiVersion: v1\nkind: List\nitems:\n- apiVersion: v1\n  metadata: {name: a}\n",
			"f.yaml:4: items[0].kind: is missing; give every item of a List its own apiVersion and kind"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			_, err := translateText(tt.text)
			require.EqualError(t, err, tt.want)
			var fe *FieldError
			require.True(t, errors.As(err, &fe))
		})
	}
}

func TestN60AFormThatNoWalkKnowsIsRefusedInWords(t *testing.T) {
	const text = "apiVersion: v1\nkind: Odd\nnumbers:\n  one: 1\n"
	docs, err := Split([]byte(text), "f.yaml")
	require.NoError(t, err)
	var odd struct {
		APIVersion string      `json:"apiVersion"`
		Kind       string      `json:"kind"`
		Numbers    map[int]int `json:"numbers"`
	}
	err = docs[0].Decode(&odd)
	require.Error(t, err)
	sayWhere(t, err, text)
}

// An amount whose exponent takes hours to work out is refused unread.
func TestAnAmountOfManyDigitsIsNotWorkedOut(t *testing.T) {
	const text = "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec:\n  containers:\n  - name: c\n    resources: {requests: {cpu: '%s'}}\n"
	for amount, good := range map[string]bool{"500m": true, "1E": true, "1e3": true, "1e-4000000": false, "0." + strings.Repeat("1", 100): false} {
		docs, err := Split(fmt.Appendf(nil, text, amount), "f.yaml")
		require.NoError(t, err)
		err = docs[0].Decode(&corev1.Pod{})
		if good {
			require.NoError(t, err, amount)
			continue
		}
		require.EqualError(t, err, "f.yaml:7: Pod a: spec.containers[0].resources.requests.cpu: has too many digits; give an amount like 500m or 128Mi", amount)
	}
}
