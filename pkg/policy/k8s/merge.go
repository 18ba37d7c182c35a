package k8s

import (
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"
)

// isMerge reports whether a key is <<, with which YAML includes the fields of other mappings.
func isMerge(key *yaml.Node) bool { return key.Value == "<<" && key.ShortTag() == "!!merge" }

// resolved returns the value of an alias, and any other node as it is.
func resolved(n *yaml.Node) *yaml.Node {
	if n != nil && n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// mergeSources returns the nodes that the value of a merge key includes, the strongest first.
func mergeSources(value *yaml.Node) []*yaml.Node {
	if value.Kind == yaml.SequenceNode {
		return value.Content
	}
	return []*yaml.Node{value}
}

// lookUp finds a field of a mapping, also behind aliases and merge keys; both results are
// nil if there is none.
func lookUp(n *yaml.Node, name string) (key, value *yaml.Node) {
	todo := []*yaml.Node{n}
	for visits := 0; len(todo) > 0 && visits < maxNesting; visits++ { // a mapping may include itself
		n, todo = resolved(todo[0]), todo[1:]
		if n == nil || n.Kind != yaml.MappingNode {
			continue
		}
		var sources []*yaml.Node
		for i := 0; i+1 < len(n.Content); i += 2 {
			if key := n.Content[i]; key.Value == name && key.Kind == yaml.ScalarNode {
				return key, resolved(n.Content[i+1])
			} else if isMerge(key) {
				sources = mergeSources(n.Content[i+1])
			}
		}
		todo = slices.Concat(sources[:min(len(sources), maxNesting)], todo)
	}
	return nil, nil
}

// fields returns the keys and values of a mapping in turn, with the fields that its merge
// key includes. The mapping's own fields win. If such a field stands before the merge key,
// YAML lets it win and kubectl does not, so it is refused.
func (c *checker) fields(n *yaml.Node, path string, depth int) []*yaml.Node {
	at := -1
	for i := 0; i+1 < len(n.Content); i += 2 {
		if !isMerge(n.Content[i]) {
			continue
		}
		if at >= 0 {
			c.fail(n.Content[i], join(path, "<<"), "is given twice", "write one merge key with a list, such as <<: [*a, *b]")
			return nil
		}
		at = i
	}
	if at < 0 {
		return n.Content
	}
	if depth > maxNesting {
		c.fail(n.Content[at], join(path, "<<"), fmt.Sprintf("includes itself, or has more than %d levels", maxNesting), "write the fields here")
		c.left = 0
		return nil
	}
	out := slices.Concat(n.Content[:at], n.Content[at+2:])
	index, noted := map[string]int{}, 0 // of the keys in out[:noted]
	for _, source := range mergeSources(n.Content[at+1]) {
		source = resolved(source)
		if c.left -= 1 + len(source.Content); c.left < 0 {
			return nil
		}
		if source.Kind != yaml.MappingNode {
			c.fail(n.Content[at], join(path, "<<"), "is "+describe(source), "give the alias of a mapping, such as <<: *common")
			continue
		}
		for ; noted < len(out); noted += 2 {
			index[out[noted].Value] = noted
		}
		for field := range slices.Chunk(c.fields(source, path, depth+1), 2) {
			if i, has := index[field[0].Value]; !has {
				out = append(out, field...)
			} else if i < at {
				c.fail(out[i], join(path, out[i].Value), fmt.Sprintf("also comes from the merge key in line %d, and YAML parsers disagree on which value counts", n.Content[at].Line), "move << above this field")
			}
		}
	}
	return out
}
