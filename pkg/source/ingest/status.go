package ingest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/util/spell"
	"github.com/weirnet/weir/pkg/workload"
)

// WaitsForKernel is the text of a file or object that is held back.
const WaitsForKernel = "waits until the identities of pods have a label that it selects by, or the kernel has new CIDRs"

// FirstOf lists a few of many.
func FirstOf(list []string) string { return spell.FirstFew(list, 5) }

// Kubectl returns the command that applies a verb to the object at a path of the API server.
func Kubectl(verb, path string) string {
	kind, name := ObjectAt(path)
	if namespace, rest, ok := strings.Cut(name, "/"); ok {
		name = rest + " -n " + namespace
	}
	return fmt.Sprintf("kubectl %s %s %s", verb, strings.ToLower(kind), name)
}

// StatusChanged reports whether a problem or warning may have changed since the last call.
func (p *Pipeline) StatusChanged() bool {
	w := p.workloads
	w.mu.Lock()
	defer w.mu.Unlock()
	changed := false
	for _, flag := range []*bool{&p.newStatus, &p.policies.problems.changed, &w.problems.changed, &w.unreadable.changed} {
		changed = changed || *flag
		*flag = false
	}
	return changed
}

// Problems returns those of the objects in force, by their places.
func (p *Pipeline) Problems() []source.Problem {
	p.workloads.mu.Lock()
	all := append(p.workloads.problems.list(), p.policies.problems.list()...)
	p.workloads.mu.Unlock()
	slices.SortStableFunc(all, func(a, b source.Problem) int { return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line)) })
	return all
}

// ServerProblems returns the mistakes in the policies and groups of the API server.
func (p *Pipeline) ServerProblems() (out []source.Problem) {
	for _, path := range slices.Sorted(maps.Keys(p.server.troubled)) {
		if v := p.server.troubled[path].refused; v != nil {
			out = append(out, v.problems...)
		}
	}
	return out
}

// Unstored returns the reason why changes of the folders or of the REST API cannot be stored, or nil.
func (p *Pipeline) Unstored() error { return p.unstored }

// KeyWarnings tells of a change that waits for label keys.
func (p *Pipeline) KeyWarnings() []health.Warning {
	if p.waiting == nil || errors.Is(p.waiting.cause, errStarting) {
		return nil
	}
	return []health.Warning{{
		Breaks: health.BreaksEnforcement,
		Text:   "a change of the sources is not in force: " + p.waiting.Error(),
		Next:   "remove the cause, or the selector; weir policy lint finds it (WL404)",
	}}
}

// PrefixWarnings tells of a change that waits for its prefixes.
func (p *Pipeline) PrefixWarnings() []health.Warning {
	if p.late == nil {
		return nil
	}
	return []health.Warning{{
		Breaks: health.BreaksEnforcement,
		Text:   p.late.Error() + "; the former versions stay in force until then",
		Next:   "wait; if this stays, see the warnings about the ipcache and about endpoints",
	}}
}

// eachUnreadable calls visit for the unstored objects of the API server that have a mistake.
func (w *workloads) eachUnreadable(visit func(path string, problems []source.Problem, inForce bool)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, problems := range w.unreadable.byID {
		visit(source.Kubernetes+"/"+id, problems, w.serverObject(id) != nil)
	}
}

// ServerWarnings returns a warning for each object of the API server that has a mistake.
func (p *Pipeline) ServerWarnings() (out []health.Warning) {
	add := func(path string, problems []source.Problem, result string, breaks health.Breaks) {
		out = append(out, health.Warning{
			Subject: path,
			Breaks:  breaks,
			Text:    objects.Summary(problems) + "; " + result,
			Next:    Kubectl("edit", path),
		})
	}
	lastGood := func(exists bool) string {
		if exists {
			return "the last good version of the object stays in force"
		}
		return "this node has no good version of the object, so it is not in force"
	}

	for path, s := range p.server.troubled {
		wrong := s.refused
		stops := ""
		if len(s.subjects) > 0 {
			stops = ", and new pods that it may select are refused"
		}
		switch {
		case s.inForce != nil && s.inForce.closed != nil:
			result := s.inForce.closed.String() + stops
			add(path, cmp.Or(wrong, s.inForce).problems, result, health.BreaksEnforcement)
		case wrong == nil:
		case s.inForce == nil && wrong.closed != nil:
			add(path, wrong.problems, wrong.closed.String(), health.BreaksNothing)
		default:
			add(path, wrong.problems, lastGood(s.inForce != nil)+stops, health.BreaksEnforcement)
		}
	}

	p.workloads.eachUnreadable(func(path string, problems []source.Problem, inForce bool) {
		add(path, problems, lastGood(inForce), health.BreaksEnforcement)
	})
	return out
}

// ServerStatus has a line for each kind, each stored object, and each other object with a mistake.
func (p *Pipeline) ServerStatus() source.Folder {
	out := source.Folder{Path: source.Kubernetes, State: source.StateGood}
	for _, path := range slices.Sorted(maps.Keys(p.server.all)) {
		f := p.server.all[path].status(path)
		out.Files = append(out.Files, f)
		if f.State != source.StateGood {
			out.State = source.StateBroken
			if out.Since.IsZero() || f.Since.Before(out.Since) {
				out.Since = f.Since
			}
		}
	}

	p.workloads.eachUnreadable(func(path string, problems []source.Problem, inForce bool) {
		f := source.File{Path: path, State: source.StateNever, Text: objects.Summary(problems)}
		if inForce {
			f.State = source.StateBroken
		}
		out.State = source.StateBroken
		out.Files = append(out.Files, f)
	})

	var problems []string
	for _, k := range p.Mirror.Kinds() {
		f := source.File{Path: source.Kubernetes + "/" + k.Name, State: source.StateGood}
		if k.Problem != "" {
			f.State, f.Since = source.StateHeld, k.Since
			out.State, out.Since = source.StateHeld, k.Since
			problems = append(problems, k.Problem)
		}
		out.Files = append(out.Files, f)
	}
	out.Text = strings.Join(slices.Compact(problems), "\n")
	slices.SortFunc(out.Files, func(a, b source.File) int { return strings.Compare(a.Path, b.Path) })

	if !p.server.unknown.IsZero() {
		out.State, out.Since = source.StateLost, p.server.unknown
		out.Text = "it is not known which of its objects were in force"
	}
	return out
}

func (s *storedObject) status(path string) source.File {
	out := source.File{Path: path, State: s.state, Since: s.since}
	if s.inForce != nil {
		out.Sum = s.inForce.Sum
	}
	if s.hasGoodVersion() {
		out.LastGood = s.inForce.Good
	}

	switch {
	case s.refused != nil:
		out.Text = objects.Summary(s.refused.problems)
	case s.state == source.StateGone && !s.isLost():
		out.Kept = []string{s.inForce.object.ID}
	case s.waits:
		out.Text = WaitsForKernel
	case s.isLost():
		out.Text = s.inForce.err.Error()
	}
	return out
}

// NodeConflicts returns a warning, by place, for each Node that another one has replaced or cut off.
func (p *Pipeline) NodeConflicts() map[string]health.Warning {
	w := p.workloads
	w.mu.Lock()
	defer w.mu.Unlock()

	out := map[string]health.Warning{}
	for id := range w.problems.byID {
		if o := w.owners[id]; valueOf[workload.Node](o) != nil {
			if warning, is := w.nodeConflict(o); is {
				warning.Subject = "Node " + valueOf[workload.Node](o).Name
				out[fmt.Sprint(o.Path(), ":", o.Line)] = warning
			}
		}
	}
	return out
}

func (w *workloads) nodeConflict(o *objects.Object) (health.Warning, bool) {
	n := valueOf[workload.Node](o)
	stale := func(heir string, what any) health.Warning {
		remove := "remove the Node from " + o.File
		if o.File == "" {
			remove = Kubectl("delete", o.Path())
		}
		return health.Warning{
			Text: fmt.Sprintf("Node %s seems to be left over: its kubelet has stopped reporting, and %s now belongs to node %s", n.Name, what, heir),
			Next: "if its machine is gone or has another name: " + remove,
		}
	}

	for i, a := range n.Addresses {
		owner := w.listedNode(w.NodeAt(a))
		firstOfFamily := i == slices.IndexFunc(n.Addresses, func(b netip.Addr) bool { return a.Is4() == b.Is4() })
		switch {
		case owner.Name == n.Name || slices.Contains(n.External, a): // nodes behind a NAT share an external address
		case owner.CompareLiveness(n) < 0:
			return stale(owner.Name, a), true
		case firstOfFamily && len(n.PodCIDRs) > 0:
			return health.Warning{
				Breaks: health.BreaksPods,
				Text: fmt.Sprintf("the Nodes %s and %s both have the address %s; it counts for %[1]s, so the pods of %[2]s may be cut off",
					owner.Name, n.Name, a),
				Next: "delete the Node whose machine is gone, or correct status.addresses of one of them",
			}, true
		}
	}

	for _, p := range n.PodCIDRs {
		if heir := objects.PrefixHeir(n, p, w); heir != "" {
			return stale(heir, p), true
		}
	}
	return health.Warning{}, false
}

// LostWarnings names each lost object, and the pods that it may select.
func (p *Pipeline) LostWarnings() (out []health.Warning) {
	for _, l := range p.allLost() {
		w := health.Warning{Subject: l.Object, Breaks: health.BreaksEnforcement, Since: l.Since}
		pods := "none"
		if p.pods != nil {
			if list := p.pods.Select(l.Selects); len(list) > 0 {
				pods = FirstOf(list)
			}
		}
		w.Text = fmt.Sprintf("%s; pods that it may select keep their present policy, and new ones are refused; such pods on this node: %s", l, pods)
		w.Next = "correct " + l.File + "; once the folder holds all intended objects: weir source accept " + l.Source
		if l.Source == "" {
			w.Next = "apply it again: weir policy apply FILE; or delete it: weir policy delete " + l.Object
		}
		out = append(out, w)
	}
	return out
}
