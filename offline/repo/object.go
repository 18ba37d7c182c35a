package repo

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/weirnet/weir/offline/yamltext"
)

// object is a document together with the way in which it is deployed.
type object struct {
	yamltext.Object
	file      string
	bootstrap bool   // it comes from a root, not from a deployer
	leftOutBy string // what keeps its deployer from applying it; empty: nothing

	deployer *object // nil for an object of a root

	selectsClusters bool // an ApplicationSet, which is rendered for only one of the clusters that it may select
}

func newObject(n *yaml.Node, file string) *object {
	return &object{Object: yamltext.Object{Node: n}, file: file}
}

// parse returns the documents in the text of a file.
func parse(text []byte, file string) (out []*object, err error) {
	documents, err := yamltext.ParseObjects(text)
	for _, d := range documents {
		out = append(out, newObject(d.Node, file))
	}
	return out, err
}

// scope returns the namespace that the object gets; "" for a Namespace or a cluster-wide policy.
func (o *object) scope(defaultNS string) string {
	if o.Kind() == "Namespace" || (o.IsPolicy() && o.Kind() != "NetworkPolicy" && o.Kind() != "CiliumNetworkPolicy") {
		return ""
	}
	return cmp.Or(o.Namespace(), defaultNS)
}

func (o *object) id(defaultNS string) string {
	return strings.Join([]string{o.Group(), o.Kind(), o.scope(defaultNS), cmp.Or(o.Name(), o.Text("metadata", "generateName"))}, "/")
}

// decode fills a struct as encoding/json does, so its fields need no tags.
func decode(n *yaml.Node, into any) error {
	text, err := json.Marshal(yamltext.PlainValue(n))
	if err != nil {
		return err
	}
	return json.Unmarshal(text, into)
}

// keepLastKeys removes all but the last of equal keys, as Helm does when it installs an object.
func keepLastKeys(n *yaml.Node) {
	seen := map[string]bool{}
	for i := len(n.Content) - 2; n.Kind == yaml.MappingNode && i >= 0; i -= 2 {
		key := n.Content[i].Value
		if seen[key] {
			n.Content = slices.Delete(n.Content, i, i+2)
		}
		seen[key] = true
	}
	for _, child := range n.Content {
		keepLastKeys(child)
	}
}
