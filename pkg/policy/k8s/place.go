package k8s

import (
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// LineOf returns the line of a field of the document, "spec.containers[0].ports" for
// example, or of the nearest field around it that was written.
func (d Document) LineOf(path string) int {
	n, line := d.node, d.Line
	for step := range strings.FieldsFuncSeq(path, func(r rune) bool { return strings.ContainsRune(".[]", r) }) {
		if i, err := strconv.Atoi(step); err == nil && n != nil && n.Kind == yaml.SequenceNode && i >= 0 && i < len(n.Content) {
			n, line = n.Content[i], n.Content[i].Line
			continue
		}
		key, value := lookUp(n, step)
		if key == nil {
			break
		}
		n, line = value, key.Line
	}
	return line
}

// LineOf returns the line of a field of the object, "spec.ingress[0].from" for
// example, or of the nearest field around it that was written; 0 if the object
// did not come from a text.
func (o Object) LineOf(path string) int { return o.lines.of(path) }

// HasField reports whether the field was written in the text of the object.
func (o Object) HasField(path string) bool {
	_, written := o.lines.find(path)
	return written
}

// lines is the JSON form of a whole object, which knows the line of every field. It is nil
// if the object did not come from a text.
type lines jsonField

// of returns the line of the path, or of the nearest field around it.
func (l *lines) of(path string) int {
	line, _ := l.find(path)
	return line
}

// find does the same as of, and reports whether the field itself was written.
func (l *lines) find(path string) (line int, written bool) {
	if l == nil {
		return 0, false
	}
	at := (*jsonField)(l)
	for path != "" {
		step, rest := cutStep(path)
		next := at.below(step)
		if next == nil {
			return at.line, false
		}
		at, path = next, rest
	}
	return at.line, true
}

// cutStep splits a path after its first name, key or index.
func cutStep(path string) (step, rest string) {
	if inside, ok := strings.CutPrefix(path, "["); ok {
		step, rest, _ = strings.Cut(inside, "]")
		return step, rest
	}
	path = strings.TrimPrefix(path, ".")
	if end := strings.IndexAny(path, ".["); end >= 0 {
		return path[:end], path[end:]
	}
	return path, ""
}

// below returns the field or the element that a step of a path names, or nil.
func (f *jsonField) below(step string) *jsonField {
	switch v := f.value.(type) {
	case jsonObject:
		if i := slices.IndexFunc(v, func(f jsonField) bool { return clip(f.name) == step }); i >= 0 {
			return &v[i]
		}
	case jsonList:
		if i, err := strconv.Atoi(step); err == nil && i >= 0 && i < len(v) {
			return &v[i]
		}
	}
	return nil
}
