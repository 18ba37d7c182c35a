package repo

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/offline/yamltext"
)

//go:embed fields.yaml
var fieldsText []byte

var fieldsByKind = sync.OnceValue(func() *yaml.Node {
	documents, err := yamltext.ParseObjects(fieldsText)
	if err != nil {
		panic(err) // the text is part of the program
	}
	return documents[0].Node
})

func knownFields(kind string) *yaml.Node { return yamltext.Field(fieldsByKind(), kind) }

// unreadFields returns the values below n that known does not list, by their paths.
func unreadFields(n, known *yaml.Node, path string) map[string]any {
	if known.Kind != yaml.MappingNode {
		return nil
	}

	unread := map[string]any{}
	if n.Kind == yaml.SequenceNode {
		for i, item := range n.Content {
			maps.Copy(unread, unreadFields(item, known, fmt.Sprintf("%s[%d]", path, i)))
		}
		return unread
	}

	for pair := range slices.Chunk(n.Content, 2) {
		key, value := pair[0].Value, pair[1]
		below := strings.TrimPrefix(path+"."+key, ".")
		if yamltext.KeyIndex(known, key) >= 0 {
			maps.Copy(unread, unreadFields(value, yamltext.Field(known, key), below))
		} else if value.ShortTag() != "!!null" {
			unread[below] = yamltext.PlainValue(value)
		}
	}
	return unread
}

// noteUnreadFields warns of the fields of a deployer or its source that may alter what is rendered.
func (c *cluster) noteUnreadFields(o *object) {
	unread := unreadFields(yamltext.Field(o.Node, "spec"), knownFields(o.Kind()), "spec")
	c.noteUnread(o, o.id(""), o.Kind()+" "+o.Name(), unread)
}

// noteUnread records the fields of an object that were not read. It also records an object without any, so that a removed
// field differs from a removed object.
func (c *cluster) noteUnread(o *object, id, name string, unread map[string]any) {
	input := OpaqueInput{Name: name, File: o.file, Line: o.Node.Line, Why: UnreadFields}
	if len(unread) > 0 {
		input.Content = unread
		paths := strings.Join(slices.Sorted(maps.Keys(unread)), ", ")
		c.gap(Noted, o.file, o.Node.Line, name+" is read without "+paths+", so it may deploy other objects; compare the cluster with --live")
	}
	c.Opaque[id+" with its unread fields"] = input
}
