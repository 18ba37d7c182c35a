package folder

import (
	"strings"
	"unicode/utf8"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/workload"
)

// separator ends a document wherever it stands (YAML 1.2, section 9.1.2).
const separator = "\n---\n"

// textPart is a piece of a text that ends with a separator, or with the text.
type textPart struct {
	text      string
	line      int        // the first, from 1
	known     *podSource // from the cache
	documents int        // that were parsed
	parsed    *podSource // the last of them
}

// podSource is a Pod or a workload that has been read. It names no file.
type podSource struct {
	ref
	offset   int // lines between the start of its part and the object
	pod      *workload.Pod
	ports    []workload.NamedPort // of pod
	template *template            // instead of pod
	parent   ref
}

// splittable reports whether a text surely has no aliases, no directives, and no line breaks
// other than "\n".
func splittable(text string) bool {
	for _, special := range []string{"\r", "\u0085", "\u2028", "\u2029", "\ufeff", "\n%"} {
		if strings.Contains(text, special) {
			return false
		}
	}
	aliases := strings.Contains(text, "&") && strings.Contains(text, "*")
	return !aliases && !strings.HasPrefix(text, "%") && utf8.ValidString(text)
}

// split returns the parts of a text, and the text with empty lines for the known parts.
func (cache *Cache) split(text string) (parts []textPart, rest []byte) {
	rest, line := make([]byte, 0, len(text)), 1
	for piece := range strings.SplitAfterSeq(text, separator) {
		p, lines := textPart{text: piece, line: line}, strings.Count(piece, "\n")
		if known, ok := cache.parts.Load(piece); ok {
			p.known, piece = known.(*podSource), strings.Repeat("\n", max(0, lines-2))+separator
		}
		parts, rest, line = append(parts, p), append(rest, piece...), line+lines
	}
	return parts, rest
}

// readParts reads a text without parsing the Pods and workloads that an earlier text had. It
// returns nil if the text is not splittable or has an error.
func (cache *Cache) readParts(text, file string, o Options) *contents {
	if !splittable(text) {
		return nil
	}
	parts, rest := cache.split(text)
	c, next, valid := newContents(), 0, true
	advance := func(line int) {
		for ; next < len(parts) && parts[next].line <= line; next++ {
			if p := parts[next]; p.known != nil {
				valid = valid && c.addKnown(p.known, p.line) == nil
			}
		}
	}
	err := k8s.EachDocument(rest, file, func(d k8s.Document) {
		advance(d.Line)
		if valid = valid && c.add(d, o) == nil; valid {
			p := &parts[next-1]
			p.documents, p.parsed = p.documents+1, c.lastPodSource(d, p.line)
		}
	})
	if advance(parts[len(parts)-1].line); err != nil || !valid {
		return nil
	}
	for _, p := range parts {
		if p.documents == 1 && p.parsed != nil {
			cache.parts.Store(p.text, p.parsed)
		}
	}
	return c
}

// lastPodSource returns the object that was just added from a part that begins in a line, or
// nil if it is of another kind.
func (c *contents) lastPodSource(d k8s.Document, line int) *podSource {
	s := &podSource{offset: d.Line - line}
	switch {
	case manifest.IsWorkload(d):
		s.template = c.templates[len(c.templates)-1]
		s.ref = s.template.ref
	case d.APIVersion == "v1" && d.Kind == "Pod":
		s.pod = c.Pods[len(c.Pods)-1]
		s.ref, s.ports = ref{d.Kind, s.pod.Namespace, s.pod.Name}, c.Ports[s.pod.Key()]
	default:
		return nil
	}
	s.parent = c.parents[s.ref]
	return s
}

// addKnown adds the object of a part that begins in a line.
func (c *contents) addKnown(s *podSource, line int) error {
	if s.template != nil {
		c.templates = append(c.templates, s.template)
	} else if c.Pods = append(c.Pods, s.pod); s.ports != nil {
		c.Ports[s.pod.Key()] = s.ports
	}
	if s.parent != (ref{}) {
		c.setParent(s.ref, s.parent)
	}
	return c.Note(k8s.Document{Line: line + s.offset}, s.id())
}
