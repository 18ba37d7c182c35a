package k8s

import "github.com/weirnet/weir/pkg/util/diagnosis"

// mistake is like problem, but keeps the cause and the fix apart.
func (d Document) mistake(line int, path, cause, fix string) *FieldError {
	parts := diagnosis.Parts{Cause: cause, Fix: fix}
	e := d.problem(line, path, parts.String())
	e.Parts = parts
	return e
}

// diagnosed is like problem, but keeps the parts.
func (o *Object) diagnosed(path string, parts diagnosis.Parts) *FieldError {
	e := o.problem(path, parts.String())
	e.Parts = parts
	return e
}
