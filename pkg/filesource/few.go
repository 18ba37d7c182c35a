package filesource

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/weirnet/weir/pkg/policy/k8s"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/workload"
)

// changed is a file whose contents have changed since the last merge.
type changed struct {
	path     string
	old, now *contents // nil: the file did not exist before, or does not exist now
}

// few returns the files that changed, if they can be merged without the others. Such files
// hold only pods and policies that no other object depends on and that do not conflict with
// other objects. The cost of the merge then does not grow with the number of other objects.
func (m *merger) few(whole *Snapshot, entries []entry) (list []changed, ok bool) {
	if m.files == nil {
		return nil, false
	}
	there := map[string]bool{}
	for _, e := range entries {
		if e.contents == nil {
			continue
		}
		if e.rest || there[e.path] {
			return nil, false
		}
		there[e.path] = true
		if old := m.files[e.path]; old != e.contents {
			list = append(list, changed{e.path, old, e.contents})
		}
	}
	for path, old := range m.files {
		if !there[path] {
			list = append(list, changed{path, old, nil})
		}
	}
	if !slices.ContainsFunc(list, changed.concernsOthers) && m.fit(whole, list) {
		return list, true
	}
	return nil, false
}

// concernsOthers reports whether other objects may depend on an object that the file has or
// had.
func (c changed) concernsOthers() bool {
	for _, one := range []*contents{c.old, c.now} {
		if one == nil {
			continue
		}
		if len(one.pods)+len(one.policies) < len(one.order) ||
			slices.ContainsFunc(one.pods, func(p *workload.Pod) bool { return p.HostNetwork || p.Ended() }) {
			return true
		}
	}
	return false
}

// fit reports whether the changed files conflict with nothing: no other file has one of their
// objects, and no other pod or node, nor the API server, has an address of their pods.
func (m *merger) fit(whole *Snapshot, list []changed) bool {
	went, came, at := map[string]bool{}, map[string]bool{}, map[netip.Addr]bool{}
	for _, c := range list {
		if c.old != nil {
			for _, id := range c.old.order {
				went[id] = true
			}
		}
	}
	for _, c := range list {
		if c.now == nil {
			continue
		}
		for _, id := range c.now.order {
			if came[id] || m.owner[id] != "" && !went[id] {
				return false
			}
			came[id] = true
		}
		for _, p := range c.now.pods {
			for _, a := range p.IPs {
				if pod, taken := whole.podAt[a]; at[a] || taken && !went["Pod/"+pod] || whole.nodeAt[a] != "" || workload.NoHostAddress(a) != "" || slices.Contains(whole.APIServer, a) {
					return false
				}
				if whole.prefixes.refusal(p, a) != "" {
					return false
				}
				at[a] = true
			}
		}
	}
	return true
}

// take translates the objects of a few changed files. It returns the former objects of these
// files, and the new ones.
func (m *merger) take(whole *Snapshot, list []changed) (before, now *Snapshot) {
	before, now = part(), part()
	for _, c := range list {
		if c.old == nil {
			continue
		}
		for _, p := range c.old.pods {
			key := p.Key()
			before.Pods[key], before.Places[key] = whole.Pods[key], whole.Places[key]
		}
		for id := range c.old.policies {
			before.Policies[id] = whole.Policies[id]
			delete(m.traced, id)
			delete(m.warned, id)
		}
	}
	for _, c := range list {
		if c.now == nil {
			continue
		}
		now.take(c.path, c.now, nil)
		for id, p := range c.now.policies {
			now.uses[id] = p.Uses
			if len(p.Uses) > 0 {
				p = m.translateAgain(id, p)
			}
			m.put(now, id, p)
		}
	}
	return before, now
}

// part returns an empty snapshot for the objects of a few files.
func part() *Snapshot {
	return &Snapshot{Pods: map[string]*workload.Pod{}, Ports: map[string][]workload.NamedPort{}, Places: map[string]Place{},
		Policies: map[string][]*policytypes.Policy{}, uses: map[string][]k8s.Use{}, keys: map[string][]string{}}
}

// replace removes the objects of before from the snapshot and adds those of now.
func (s *Snapshot) replace(before, now *Snapshot) {
	for key, p := range before.Pods {
		delete(s.Pods, key)
		delete(s.Places, key)
		delete(s.Ports, key)
		for _, a := range p.IPs {
			delete(s.podAt, a)
		}
	}
	for id := range before.Policies {
		delete(s.Policies, id)
		delete(s.uses, id)
		delete(s.keys, id)
	}
	for key, p := range now.Pods {
		for _, a := range p.IPs {
			s.podAt[a] = key
		}
	}
	maps.Copy(s.Pods, now.Pods)
	maps.Copy(s.Places, now.Places)
	maps.Copy(s.Ports, now.Ports)
	maps.Copy(s.Policies, now.Policies)
	maps.Copy(s.uses, now.uses)
	maps.Copy(s.keys, now.keys)
}

// noted records the changed files as merged.
func (m *merger) noted(list []changed) {
	for _, c := range list {
		if delete(m.files, c.path); c.old != nil {
			for _, id := range c.old.order {
				delete(m.owner, id)
			}
		}
	}
	for _, c := range list {
		if c.now == nil {
			continue
		}
		m.files[c.path] = c.now
		for _, id := range c.now.order {
			m.owner[id] = c.path
		}
	}
}

// putFew does the work of put for a few changed files.
func (s *Source) putFew(folders []*folder, api map[string]*file, list []changed) error {
	before, now := s.merger.take(s.current, list)
	keys := union(s.current.namedKeys(before), now.namedKeys(nil))
	release, err := s.prepare(folders, api, joined{}, before, now, keys, false) // the files share no object with others
	if err != nil {
		s.merger.files = nil // the next scan merges all files
		return err
	}
	defer release()
	s.folders, s.api = folders, api
	if len(list) > 0 {
		if err = s.apply(before, now); err == nil {
			s.tellChanges(before, now)
			s.current.replace(before, now)
			s.merger.noted(list)
		} else {
			s.merger.files = nil // the next scan merges all files
		}
	}
	s.problems = append(s.wrong(), s.merger.warnings()...)
	s.tell()
	return err
}
