package k8s

import (
	"fmt"

	"go.yaml.in/yaml/v3"
)

// Text writes the document as YAML again, with every field as it was read. An empty list
// stays an empty list.
func (d Document) Text() ([]byte, error) {
	out, err := yaml.Marshal(d.node)
	if err != nil {
		return nil, fmt.Errorf("writing %s %s as YAML: %w", d.Kind, d.Name, err)
	}
	return out, nil
}

// MoveDown gives the document the lines that it would have with some more before it. Its copies share the fields' lines.
func (d *Document) MoveDown(lines int) {
	var move func(n *yaml.Node)
	move = func(n *yaml.Node) {
		n.Line += lines
		for _, child := range n.Content {
			move(child)
		}
	}

	d.Line += lines
	move(d.node)
}
