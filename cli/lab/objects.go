package lab

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/pkg/source/manifest"
)

// NodesFile is the file in the nodes' folder with the Node objects that the lab has added.
const NodesFile = "weir-lab-nodes.yaml"

// fields is a part of an object.
type fields = map[string]any

// patches holds the fields to set, by "Pod/NAMESPACE/NAME" and "Node/NAME".
type patches map[string]fields

// copyObjects copies a folder, and fills in the fields that scheduler and kubelet would set.
// Only these tell an agent of the pods on other nodes.
func copyObjects(from, to string, pods []Pod, nodes []NodeSpec) error {
	todo := patches{}
	for _, p := range pods {
		var ips []fields
		for _, a := range p.IPs {
			ips = append(ips, fields{"ip": a})
		}
		todo["Pod/"+p.Key()] = fields{"spec": fields{"nodeName": p.Node}, "status": fields{"podIPs": ips}}
	}
	for _, n := range nodes {
		todo["Node/"+n.Name] = n.object()
	}
	files, err := folder.Files(from)
	if err != nil {
		return err
	}
	for _, file := range files {
		name, err := filepath.Rel(from, file)
		if err == nil {
			err = todo.copyFile(file, filepath.Join(to, name))
		}
		if err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
	}
	for _, p := range pods {
		if todo["Pod/"+p.Key()] != nil {
			return fmt.Errorf("pod %s has no Pod object, so other nodes cannot know it; add one to %s", p.Key(), from)
		}
	}
	text, err := NodeObjects(slices.DeleteFunc(slices.Clone(nodes), func(n NodeSpec) bool { return todo["Node/"+n.Name] == nil }))
	if err != nil || text == "" {
		return err
	}
	return os.WriteFile(filepath.Join(to, NodesFile), []byte(text), 0o600)
}

// NodeObjects returns the nodes as Node objects in YAML.
func NodeObjects(nodes []NodeSpec) (string, error) {
	var out []string
	for _, n := range nodes {
		text, err := yaml.Marshal(n.object())
		if err != nil {
			return "", err
		}
		out = append(out, string(text))
	}
	return strings.Join(out, "---\n"), nil
}

func (n NodeSpec) object() fields {
	var addrs []fields
	for _, a := range n.Uplink {
		addrs = append(addrs, fields{"type": "InternalIP", "address": a})
	}
	return fields{"apiVersion": "v1", "kind": "Node", "metadata": fields{"name": n.Name}, "spec": fields{"podCIDRs": n.Pools}, "status": fields{"addresses": addrs}}
}

// copyFile copies a file with the patches for its objects. Without any, the file keeps its
// line numbers. Only root may read the copy, because the original may be private.
func (p patches) copyFile(from, to string) error {
	text, err := manifest.ReadFile(from)
	if err != nil {
		return err
	}
	var out bytes.Buffer
	before, dec, enc := len(p), yaml.NewDecoder(bytes.NewReader(text)), yaml.NewEncoder(&out)
	enc.SetIndent(2)
	for {
		var doc yaml.Node
		if err := dec.Decode(&doc); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
		for _, object := range doc.Content {
			if err := errors.Join(p.apply(object, ""), enc.Encode(object)); err != nil {
				return err
			}
		}
	}
	if len(p) < before {
		text = out.Bytes()
	}
	return errors.Join(os.MkdirAll(filepath.Dir(to), 0o700), os.WriteFile(to, text, 0o600))
}

// apply patches an object or the items of a list, and deletes the used patches from p. kind
// is that of an item that names none.
func (p patches) apply(object *yaml.Node, kind string) error {
	var head struct {
		Kind     string
		Metadata struct{ Namespace, Name string }
	}
	if err := object.Decode(&head); err != nil {
		return err
	}
	kind = cmp.Or(head.Kind, kind)
	if itemKind, isList := strings.CutSuffix(kind, "List"); isList {
		for _, item := range field(object, "items").Content {
			if err := p.apply(item, itemKind); err != nil {
				return err
			}
		}
		return nil
	}
	id := kind + "/" + head.Metadata.Name
	if kind == "Pod" {
		id = "Pod/" + cmp.Or(head.Metadata.Namespace, "default") + "/" + head.Metadata.Name
	}
	defer delete(p, id)
	return set(object, p[id])
}

// set merges fields into a mapping.
func set(mapping *yaml.Node, f fields) (err error) {
	for _, key := range slices.Sorted(maps.Keys(f)) {
		value := field(mapping, key)
		if inner, ok := f[key].(fields); ok {
			err = errors.Join(err, set(value, inner))
			continue
		}
		anchor := value.Anchor
		err = errors.Join(err, value.Encode(f[key]))
		value.Anchor = anchor
	}
	return err
}

// field returns the value of a key in a mapping; a missing key is added. If the mapping is an
// alias, it becomes a mapping of its own that merges the alias.
func field(mapping *yaml.Node, key string) *yaml.Node {
	if former := *mapping; former.Kind != yaml.MappingNode {
		*mapping = yaml.Node{Kind: yaml.MappingNode}
		if former.Kind == yaml.AliasNode {
			*field(mapping, "<<") = former
		}
	}
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == key {
			return mapping.Content[i+1]
		}
	}
	value := &yaml.Node{Kind: yaml.ScalarNode, Value: "null"}
	var merged map[string]yaml.Node
	if mapping.Decode(&merged) == nil { // the new key must not hide a mapping that a merge key brings
		if inherited := merged[key]; inherited.Kind == yaml.MappingNode || inherited.Kind == yaml.AliasNode {
			inherited.Anchor = ""
			*field(value, "<<") = inherited
		}
	}
	mapping.Content = append(mapping.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, value)
	return value
}
