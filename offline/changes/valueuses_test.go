package changes

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheValuesOfATemplateAreFollowedThroughVariables(t *testing.T) {
	for template, want := range map[string][]string{
		`{{ .Values.a.b }} {{ $.Values.c }}`:                             {".a.b", ".c"},
		`{{ index .Values "a-b" "c" }}`:                                  {".a-b.c"},
		`{{ $x := .Values.a }}{{ if dig "b" "c" "" $x }}`:                {".a.b.c"},
		`{{ eq .Values.a "b" }}`:                                         {".a"},
		`{{- $x := index .Values "a" -}}{{ $y := $x.b }}{{ $y.c }}`:      {".a.b.c"},
		`{{ $x := .Values.a }}{{ toYaml $x }}`:                           {".a"},
		`{{ $x := .Values.a | default dict }}{{ $x.b }}`:                 {".a"},
		`{{ $x := .Values.a }}{{ $x := .Values.b }}{{ index $x "c" }}`:   {".a.c", ".b.c"},
		`{{ $root := . }}{{ range $i := .Values.a }}{{ $root.Values.b}}`: {".a", ".b"},
	} {
		require.Equal(t, want, valuesUsedIn(template, true), template)
	}
}

func FuzzNoTextHidesAValueThatFollowsIt(f *testing.F) {
	f.Add(`{{ $a := index .Values "b" }}{{ $a := $a.c }}`)
	f.Fuzz(func(t *testing.T, text string) {
		require.Contains(t, valuesUsedIn(text+"\"\n{{ .Values.port }}", true), ".port")
	})
}
