package k8s

import (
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
	_, ok := o.lines[path]
	return ok
}
