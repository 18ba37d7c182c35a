package filesource

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirnet/weir/pkg/filesource/lastgood"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
)

// Mirror holds the objects of a Kubernetes API server; see pkg/k8s.
type Mirror interface {
	// Restore names an object of which a version is in force.
	Restore(kind, key string)
	// Kinds returns all objects. Namespaces come before pods.
	Kinds() []source.Kind
	// Changed has a value after objects have changed.
	Changed() <-chan struct{}
	// Accept gives up the objects that are source.Held.
	Accept()
}

// unstored is an object of the API server that is not kept on disk, such as a pod.
type unstored struct {
	text     string
	contents *contents // of its last good version; nil: there is none
	problems []source.Problem
}

// Restore reads the stored versions, and tells the mirror which of its objects are in force.
// Call it before the mirror runs, and call Scan only once the mirror is in sync.
func (s *Source) Restore() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.open(); err != nil {
		return err
	}
	for _, f := range filter(s.folders, func(f *folder) bool { return f.mirrored }) {
		for path := range f.files {
			s.cfg.Mirror.Restore(objectAt(path))
		}
	}
	return nil
}

// HasMirror reports whether a Kubernetes API server is one of the sources.
func (s *Source) HasMirror() bool { return s.cfg.Mirror != nil }

// Versions returns, by kind, the resource version up to which all changes of the API server are in
// the repository. The map must not be changed.
func (s *Source) Versions() map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.versions
}

func versionsOf(kinds []source.Kind) (out map[string]string) {
	for _, k := range kinds {
		if k.Version == "" {
			continue
		}
		if out == nil {
			out = map[string]string{}
		}
		out[k.Name] = k.Version
	}
	return out
}

// mirrors reports whether a path stands for the API server or for one of its objects.
func (s *Source) mirrors(path string) bool {
	return s.HasMirror() && (path == source.Kubernetes || below(path, source.Kubernetes))
}

func objectPath(kind, key string) string { return source.Kubernetes + "/" + kind + "/" + key }

func objectAt(path string) (kind, key string) {
	kind, key, _ = strings.Cut(strings.TrimPrefix(path, source.Kubernetes+"/"), "/")
	return kind, key
}

// kubectl returns the command that applies a verb to the object at a path.
func kubectl(verb, path string) string {
	kind, name := objectAt(path)
	if namespace, rest, ok := strings.Cut(name, "/"); ok {
		name = rest + " -n " + namespace
	}
	return fmt.Sprintf("kubectl %s %s %s", verb, strings.ToLower(kind), name)
}

// parseObject does the same as parse for an object of the API server.
func parseObject(text []byte, path string, o Options) (*contents, error) {
	c := newContents()
	d, err := k8s.FromJSON(text, path)
	if err == nil {
		err = c.add(d, o)
	}
	if err != nil {
		return nil, err
	}
	for _, s := range c.services {
		s.FromAPIServer = true
	}
	return c, nil
}

// unstored returns the new state of the unstored objects. A pod waits for its Namespace, which
// another watch brings: without the labels of the namespace, it could escape a policy. A Service
// waits for the label keys of its selector.
func (l *look) unstored(old map[string]*unstored, kinds []source.Kind) map[string]*unstored {
	next := make(map[string]*unstored, len(old))
	for _, k := range filter(kinds, func(k source.Kind) bool { return !k.Stored }) {
		for key, text := range k.Objects {
			if namespace, _, _ := strings.Cut(key, "/"); k.Name == "Pod" && next[objectPath("Namespace", namespace)] == nil {
				continue
			}
			path := objectPath(k.Name, key)
			u := old[path]
			if u == nil || u.text != text {
				switch c, err := parseObject([]byte(text), path, l.options); {
				case err != nil:
					u = &unstored{text: text, contents: orZero(u).contents, problems: ProblemsOf(err, path)}
				case l.missing != nil && l.missing.concerns(c):
					u = &unstored{contents: orZero(u).contents} // without its text, it is read again
					l.again(whileIn)
				default:
					u = &unstored{text: text, contents: c}
				}
			}
			next[path] = u
		}
	}
	return next
}

// mirror returns the new state of the stored objects of the API server. Each is one file.
func (l *look) mirror(old *folder, kinds []source.Kind) *folder {
	next := &folder{path: old.path, mirrored: true, files: make(map[string]*file, len(old.files)), unknown: old.unknown}
	kinds = filter(kinds, func(k source.Kind) bool { return k.Stored })
	for _, k := range kinds {
		for key, text := range k.Objects {
			path := objectPath(k.Name, key)
			if was := old.files[path]; text != source.Held {
				next.files[path] = l.object(path, text, was)
			} else if len(orZero(was).versions) > 0 {
				next.files[path] = l.held(was)
			}
		}
	}
	for path, was := range old.files {
		if next.files[path] != nil || len(was.versions) == 0 {
			continue
		}
		if gone := l.state(&file{versions: was.versions}, was, source.StateGone); next.mayReplace(gone) {
			next.files[path] = gone
		}
	}
	if l.accept || !next.broken() && !slices.ContainsFunc(kinds, func(k source.Kind) bool { return k.Problem != "" }) {
		next.unknown = time.Time{}
	}
	return next
}

// object judges the present text of a stored object.
func (l *look) object(path, text string, was *file) *file {
	r := reading{text: text, sum: lastgood.Sum([]byte(text))}
	f := l.judgeObject(path, was, l.parsed(r, path, was, parseOrClose))
	if len(f.versions) > 1 { // the object cannot have moved to another file
		f.versions = slices.Clone(f.versions[:1])
	}
	switch {
	case !f.refused():
	case was != nil && was.refused() && was.read.sum == r.sum:
		f.subjects = was.subjects
	default:
		f.subjects = intendedSubjects(path, text, l.options)
	}
	return f
}

// wrongObjects returns a warning for each object of the API server that has a mistake.
func (s *Source) wrongObjects(f *folder) (out []health.Warning) {
	add := func(path string, problems []source.Problem, inForce bool) {
		one := orZero(f.files[path])
		closed := one.closed()
		if len(problems) == 0 && closed != nil { // it is held
			problems = closed.problems
		}
		if len(problems) == 0 {
			return
		}
		result, breaks := "; this node has no good version of the object, so it is not in force", health.BreaksEnforcement
		switch {
		case closed != nil && closed.Empty():
			result, breaks = "; "+closed.String(), health.BreaksNothing
		case closed != nil:
			result = "; this node has no good version, so " + closed.String()
		case inForce:
			result = "; the last good version of the object stays in force"
		}
		if len(one.subjects) > 0 {
			result += ", and new pods that it may select are refused"
		}
		out = append(out, health.Warning{Subject: path, Breaks: breaks, Text: andMore(problems) + result, Next: kubectl("edit", path)})
	}
	for path, one := range f.files {
		add(path, one.problems, len(one.versions) > 0)
	}
	for path, u := range s.unstored {
		add(path, u.problems, u.contents != nil)
	}
	return out
}

// mirrorStatus adds a line for each kind, and one for each unstored object with a mistake.
func (s *Source) mirrorStatus(out *source.Folder) {
	for _, path := range slices.Sorted(maps.Keys(s.unstored)) {
		if u := s.unstored[path]; len(u.problems) > 0 {
			f := source.File{Path: path, State: source.StateBroken, Text: andMore(u.problems)}
			if u.contents == nil {
				f.State = source.StateNever
			}
			out.State, out.Files = source.StateBroken, append(out.Files, f)
		}
	}
	var problems []string
	for _, k := range s.cfg.Mirror.Kinds() {
		f := source.File{Path: source.Kubernetes + "/" + k.Name, State: source.StateGood}
		if k.Problem != "" {
			f.State, f.Since = source.StateHeld, k.Since
			out.State, out.Since, problems = source.StateHeld, k.Since, append(problems, k.Problem)
		}
		out.Files = append(out.Files, f)
	}
	out.Text = strings.Join(slices.Compact(problems), "\n")
	slices.SortFunc(out.Files, func(a, b source.File) int { return strings.Compare(a.Path, b.Path) })
}
