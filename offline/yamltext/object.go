package yamltext

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/pkg/policy/k8s"
)

// Object is a YAML document without aliases. The lines of its nodes are those of its source file.
type Object struct {
	Node             *yaml.Node
	DefaultNamespace string // from whatever deploys it
}

// Text returns the scalar at a path of keys, or "".
func (o *Object) Text(path ...string) string { return Field(o.Node, path...).Value }

// Kind is empty for a document that is no Kubernetes object.
func (o *Object) Kind() string { return o.Text("kind") }

// Name returns the name in the metadata.
func (o *Object) Name() string { return o.Text("metadata", "name") }

// Namespace returns the namespace in the metadata, or else the default.
func (o *Object) Namespace() string {
	return cmp.Or(o.Text("metadata", "namespace"), o.DefaultNamespace)
}

// Group returns the API group.
func (o *Object) Group() string { return k8s.Document{APIVersion: o.Text("apiVersion")}.Group() }

// IsPolicy reports whether the kind is a network policy of any dialect.
func (o *Object) IsPolicy() bool { return strings.HasSuffix(o.Kind(), "NetworkPolicy") }

// IsWorkload reports whether the kind is a pod or a built-in controller of pods.
func (o *Object) IsWorkload() bool {
	return slices.Contains([]string{"Pod", "Deployment", "StatefulSet", "DaemonSet", "ReplicaSet", "Job", "CronJob"}, o.Kind())
}

// Field returns the node at a path of keys, or an empty node.
func Field(n *yaml.Node, path ...string) *yaml.Node {
	for _, key := range path {
		i := KeyIndex(n, key)
		if i < 0 {
			return &yaml.Node{}
		}
		n = n.Content[i+1]
	}
	return n
}

// KeyIndex returns the position of a key in the Content of a mapping, or -1.
func KeyIndex(n *yaml.Node, key string) int {
	for i := 0; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
		if n.Content[i].Value == key {
			return i
		}
	}
	return -1
}

// EachScalar visits keys and values, each with the nearest key above it.
func EachScalar(n *yaml.Node, key string, visit func(key string, n *yaml.Node)) {
	if n.Kind == yaml.ScalarNode {
		visit(key, n)
		return
	}
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 1 {
			EachScalar(child, n.Content[i-1].Value, visit)
		} else {
			EachScalar(child, key, visit)
		}
	}
}

// PlainValue returns maps, lists and scalars as JSON has them.
func PlainValue(n *yaml.Node) any {
	switch n.Kind {
	case yaml.MappingNode:
		m := map[string]any{}
		for pair := range slices.Chunk(n.Content, 2) {
			m[pair[0].Value] = PlainValue(pair[1])
		}
		return m
	case yaml.SequenceNode:
		list := make([]any, len(n.Content))
		for i, item := range n.Content {
			list[i] = PlainValue(item)
		}
		return list
	}

	var v any
	if tag := n.ShortTag(); tag == "!!str" || tag == "!!timestamp" || n.Decode(&v) != nil {
		return n.Value
	}
	return v
}

// ErrOversize refuses a text that would use up the stack or the memory.
var ErrOversize = errors.New("the YAML is nested too deeply, or its aliases stand for too many values")

// ParseObjects returns the documents of a text, with the items of a list in its place.
func ParseObjects(text []byte) (out []*Object, err error) {
	dec := yaml.NewDecoder(bytes.NewReader(k8s.JSONAsYAML(text)))
	budget := 200_000 + len(text)
	for {
		var doc yaml.Node
		if err := dec.Decode(&doc); errors.Is(err, io.EOF) {
			return out, nil
		} else if err != nil {
			return nil, fmt.Errorf("not readable as YAML: %w", err)
		}

		o := &Object{Node: expand(doc.Content[0], 0, &budget)}
		switch items := o.items(); {
		case budget < 0:
			return nil, ErrOversize
		case len(items) > 0:
			for _, item := range items {
				out = append(out, &Object{Node: item})
			}
		case o.Node.ShortTag() != "!!null":
			out = append(out, o)
		}
	}
}

// items returns the objects in a list of Kubernetes, or in a plain list as calicoctl takes it.
func (o *Object) items() []*yaml.Node {
	isOther := func(item *yaml.Node) bool {
		return !k8s.Document{APIVersion: Field(item, "apiVersion").Value}.IsCalico()
	}
	if o.Node.Kind == yaml.SequenceNode && !slices.ContainsFunc(o.Node.Content, isOther) {
		return o.Node.Content
	}

	items := Field(o.Node, "items").Content
	if strings.HasSuffix(o.Kind(), "List") && len(items) > 0 && KeyIndex(items[0], "kind") >= 0 {
		return items
	}
	return nil
}

// expand returns a copy without aliases and merge keys. The budget ends below zero if it was too small.
func expand(n *yaml.Node, depth int, budget *int) *yaml.Node {
	const maxDepth = 200
	out := *cmp.Or(n.Alias, n)
	children := out.Content
	out.Anchor = ""
	out.Content = nil

	*budget -= 1 + len(out.Value)/64
	if *budget < 0 || depth > maxDepth {
		*budget = -1
		return &out
	}

	for _, child := range children {
		out.Content = append(out.Content, expand(child, depth+1, budget))
	}

	if i := KeyIndex(&out, "<<"); i >= 0 && out.Content[i].ShortTag() == "!!merge" {
		merged := []*yaml.Node{out.Content[i+1]}
		if merged[0].Kind == yaml.SequenceNode {
			merged = merged[0].Content
		}
		out.Content = slices.Delete(out.Content, i, i+2)
		for _, m := range merged {
			AddMissing(&out, m)
		}
	}
	return &out
}

// AddMissing adds the fields of one mapping that another lacks.
func AddMissing(to, from *yaml.Node) {
	for i := 0; to.Kind == yaml.MappingNode && from.Kind == yaml.MappingNode && i < len(from.Content); i += 2 {
		if KeyIndex(to, from.Content[i].Value) < 0 {
			to.Content = append(to.Content, from.Content[i:i+2]...)
		}
	}
}

// Clone returns a deep copy.
func Clone(n *yaml.Node) *yaml.Node { return expand(n, 0, new(1<<30)) }
