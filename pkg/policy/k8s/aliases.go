package k8s

import "go.yaml.in/yaml/v3"

// expansion bounds the work that the aliases of one text cause. The limit for each object is
// not enough, because thousands of small objects can share one huge anchor.
type expansion struct {
	left    int // values
	anchors map[*yaml.Node]int
}

func newExpansion(textBytes int) *expansion {
	return &expansion{left: 5*maxValues + 2*textBytes, anchors: map[*yaml.Node]int{}}
}

// allows counts the values of a document, and reports whether the text is within its limit.
func (x *expansion) allows(doc *yaml.Node) bool {
	size := x.size(doc)
	if len(x.anchors) == 0 {
		return true
	}
	x.left -= size
	if items := child(doc, "items"); items != nil { // each item may have maxValues
		for _, item := range items.Content {
			x.left -= x.size(item)
		}
	}
	return x.left >= 0
}

// size returns the number of values in a node with its aliases expanded, at most maxValues.
// A long text counts as several.
func (x *expansion) size(n *yaml.Node) int {
	if n = resolved(n); n.Anchor != "" {
		if size, ok := x.anchors[n]; ok {
			return size
		}
		x.anchors[n] = maxValues // if it includes itself
	}
	size := min(maxValues, 1+len(n.Value)/(maxText/maxValues))
	for _, below := range n.Content {
		size = min(maxValues, size+x.size(below))
	}
	if n.Anchor != "" {
		x.anchors[n] = size
	}
	return size
}
