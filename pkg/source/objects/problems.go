package objects

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/util/diagnosis"
)

// Problem returns the error for a mistake in a field that is only ever printed whole.
func Problem(d k8s.Document, path, text string) error { return Mistake(d, path, text, "") }

// Mistake keeps the cause and the fix apart. Lint needs that for an error that is tolerated.
func Mistake(d k8s.Document, path, cause, fix string) error {
	parts := diagnosis.Parts{Cause: cause, Fix: fix}
	return &k8s.FieldError{
		File:      d.File,
		Line:      d.LineOf(path),
		Kind:      d.Kind,
		Namespace: d.Namespace,
		Name:      d.Name,
		Path:      path,
		Problem:   parts.String(),
		Parts:     parts,
	}
}

// ProblemsOf splits the joined errors of a file into problems.
func ProblemsOf(err error, name string) (problems []source.Problem) {
	for _, e := range k8s.Errors(err) {
		if fe, ok := errors.AsType[*k8s.FieldError](e); ok {
			problems = append(problems, problemOf(fe, name))
		} else {
			problems = append(problems, source.Problem{File: name, Text: e.Error()})
		}
	}
	return problems
}

// problemOf names the object at the end of the sentence.
func problemOf(fe *k8s.FieldError, name string) source.Problem {
	object := ""
	if fe.Kind != "" {
		object = " (" + strings.TrimSpace(fe.Kind+" "+fe.Name) + ")"
	}

	parts := fe.Parts.Or(fe.Problem)
	if parts.Fix == "" {
		parts.Cause += object
	} else {
		parts.Fix += object
	}
	return source.Problem{File: name, Line: fe.Line, Field: fe.Path, Text: fe.Problem + object, Parts: parts}
}

// Tolerate turns an error into a warning, and also returns its text. Both are empty for nil.
func Tolerate(d k8s.Document, err error) (warning *source.Problem, text string) {
	if err == nil {
		return nil, ""
	}
	p := ProblemsOf(err, d.File)[0]
	text = p.String()
	p.Warning, p.NotTaken = true, true
	return &p, text
}

// PartsOf returns the text of Tolerate as fields: the cause begins with file, line and field. It is nil for nil.
func PartsOf(warning *source.Problem) *diagnosis.Parts {
	if warning == nil {
		return nil
	}

	parts := warning.Parts.Or(warning.Text).Printable()
	placed := source.Problem{File: warning.File, Line: warning.Line, Field: warning.Field, Text: parts.Cause}
	parts.Cause = placed.String()
	return &parts
}

// Duplicate is the problem of a definition that does not count.
func Duplicate(id string, at Place, owner string) source.Problem {
	text := fmt.Sprintf("%s is also defined in %s, so this definition is ignored; remove one of them", id, owner)
	return source.Problem{File: at.File, Line: at.Line, Text: text}
}

// Summary prints the first problem and the number of further ones. It leaves out the word
// "warning", because the text becomes part of a warning.
func Summary(ps []source.Problem) string {
	first := ps[0]
	first.Warning = false
	if len(ps) < 2 {
		return first.String()
	}
	return fmt.Sprintf("%s (and %d more)", first, len(ps)-1)
}

// CheckName checks name and namespace of a namespaced object. An empty namespace becomes
// the default one.
func CheckName(d k8s.Document, m *metav1.ObjectMeta) error {
	if m.Namespace == "" {
		m.Namespace = cmp.Or(d.DefaultNamespace, metav1.NamespaceDefault)
	}
	return checkNames(d, m.Namespace, m.Name)
}

func checkNames(d k8s.Document, namespace, name string) error {
	if name == "" {
		return Mistake(d, "metadata.name", "is missing", "give the object a name")
	}
	if !k8s.ValidNamespace(namespace) {
		field := "metadata.namespace"
		if d.Kind == "Namespace" {
			field = "metadata.name"
		}
		return Mistake(d, field, fmt.Sprintf("%q is not a valid namespace name", namespace), "use at most 63 characters of a-z, 0-9 and -")
	}
	if !k8s.ValidName(name) {
		return Mistake(d, "metadata.name", fmt.Sprintf("%q is not a valid object name", name), "use at most 253 characters of a-z, 0-9, - and .")
	}
	return nil
}
