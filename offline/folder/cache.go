package folder

import (
	"crypto/sha256"
	"slices"
	"sync"

	"github.com/weirnet/weir/pkg/source/objects"
)

// Cache lets several calls of Load parse a text only once, whatever the name of its file.
// The two sides of a diff share most of their files, and most Pods and workloads of the
// other files. The zero value is empty. All calls must have the same
// Namespace, Replicas and SkipKinds.
type Cache struct {
	texts sync.Map // *contents by the SHA-256 of the text
	parts sync.Map // *podSource by the text of a part
}

// read returns the valid objects of a text, and the errors of the others. The cache may be
// nil.
func (cache *Cache) read(text []byte, file string, o Options) (*contents, error) {
	c := newContents()
	if cache == nil || !o.Offline {
		return c, c.read(text, file, o)
	}
	sum := sha256.Sum256(text)
	if known, ok := cache.texts.Load(sum); ok {
		return known.(*contents).movedTo(file, o)
	}
	var err error
	if valid := cache.readParts(string(text), file, o); valid != nil {
		c = valid
	} else {
		err = c.read(text, file, o)
	}
	if err == nil && len(c.Tolerated)+len(c.calico) == 0 { // these name the file
		cache.texts.Store(sum, c)
	}
	return c, err
}

// movedTo returns the contents as if they had been read from another file, with other options.
func (c *contents) movedTo(file string, o Options) (*contents, error) {
	out := *c
	out.objects, out.tests, out.Policies, out.Skipped = slices.Clone(c.objects), slices.Clone(c.tests), map[string]*objects.Policy{}, nil
	for i := range out.tests {
		out.tests[i].File = file
	}
	out.leftOut = slices.Clone(c.leftOut)
	for i := range out.leftOut {
		out.leftOut[i].Document.File = file
	}
	out.Nodes = nil
	for _, n := range c.Nodes {
		node := *n
		node.Local = n.Name == o.NodeName
		out.Nodes = append(out.Nodes, &node)
	}
	for _, s := range c.Skipped {
		s.First.File = file
		out.Skipped.Add(s)
	}
	for i := range out.objects {
		obj := &out.objects[i]
		obj.File = file
		p, err := objects.Translate(*obj, nil, o.conversion())
		if err != nil {
			return &out, err
		}
		out.Policies[obj.ID()] = p
	}
	return &out, nil
}
