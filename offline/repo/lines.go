package repo

import (
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/offline/yamltext"
)

// source returns the documents of a file, which must not be changed; none if it cannot be read.
func (t *tree) source(file string) []*object {
	docs, known := t.sources[file]
	if !known {
		if text, err := t.read(file); err == nil {
			docs, _ = parse(text, file)
		}
		t.sources[file] = docs
	}
	return docs
}

// original finds the document from which kustomize made an object, whose name may have a prefix
// or a suffix by now. It returns an empty object if there is none.
func original(o *object, docs []*object) *object {
	best := newObject(&yaml.Node{}, o.file)
	most := -1
	for _, d := range docs {
		if d.Kind() != o.Kind() || (len(docs) > 1 && !strings.Contains(o.Name(), d.Name())) {
			continue
		}

		score := 2 * len(d.Name())
		if d.Namespace() == o.Namespace() {
			score++
		}
		if score > most {
			best, most = d, score
		}
	}
	return best
}

// copyLines gives a rendered node the lines of its source. A field that the source lacks gets
// the line of the field around it.
func copyLines(n, source *yaml.Node) {
	n.Line = source.Line
	for i, child := range n.Content {
		at := -1
		switch {
		case n.Kind != source.Kind:
		case n.Kind == yaml.MappingNode:
			at = yamltext.KeyIndex(source, n.Content[i&^1].Value)
			if at >= 0 {
				at += i % 2
			}
		case len(n.Content) == len(source.Content):
			at = i
		default: // a patch has added or removed items
			want := yamltext.PlainValue(child)
			at = slices.IndexFunc(source.Content, func(s *yaml.Node) bool { return reflect.DeepEqual(want, yamltext.PlainValue(s)) })
		}

		if at >= 0 {
			copyLines(child, source.Content[at])
		} else {
			setLine(child, source.Line)
		}
	}
}

func setLine(n *yaml.Node, line int) {
	n.Line = line
	for _, child := range n.Content {
		setLine(child, line)
	}
}

// lineOfKind returns the only line of a template that gives the kind, or 0.
func lineOfKind(template []byte, kind string) (found int) {
	for i, line := range strings.Split(string(template), "\n") {
		if strings.TrimRight(line, " \r") == "kind: "+kind {
			if found > 0 {
				return 0
			}
			found = i + 1
		}
	}
	return found
}
