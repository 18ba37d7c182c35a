package inventory

import (
	"fmt"
	"maps"
	"slices"
)

// group is the pods of one workload.
type group struct{ pods []*pod }

// common returns the labels of a kind that all pods have.
func (g *group) common(of func(*pod) set) set {
	shared := of(g.pods[0])
	for _, p := range g.pods[1:] {
		if own := of(p); !shared.within(own) {
			shared = shared.where(own.has)
		}
	}
	return shared
}

func allLabels(p *pod) set { return p.Labels }
func usable(p *pod) set    { return p.usable }
func trusted(p *pod) set   { return p.trusted }
func fixed(p *pod) set     { return p.fixed }
func naming(p *pod) set    { return p.naming }

type label struct{ key, value string }

// namespace holds all pods, and what they show together.
type namespace struct {
	pods    []*pod
	groups  []*group
	byLabel map[label][]*pod

	varying     map[label]bool  // only some pods of a workload have it, so it may change in every workload
	varyingKeys map[string]bool // of those labels, and of generated values
}

func newNamespace(pods []*pod) *namespace {
	n := &namespace{pods: pods, byLabel: map[label][]*pod{}, varying: map[label]bool{}, varyingKeys: map[string]bool{}}
	for _, p := range pods {
		p.group = &group{[]*pod{p}}
		n.groups = append(n.groups, p.group)
		for key, value := range p.Labels {
			n.byLabel[label{key, value}] = append(n.byLabel[label{key, value}], p)
		}
	}

	sharesLabel := func(g *group) bool { return len(g.common(usable)) > 0 }
	n.merge(replicaKeys, sharesLabel)
	n.merge(runKeys, sharesLabel)
	n.merge(siblingKeys, func(g *group) bool { return g.hasOneRole() && n.standsApart(g) })

	for _, g := range n.groups {
		shared := g.common(usable)
		for _, p := range g.pods {
			for key, value := range p.usable {
				if !shared.has(key, value) {
					n.varying[label{key, value}] = true
				}
				if !shared.has(key, value) || !p.trusted.has(key, value) {
					n.varyingKeys[key] = true
				}
			}
		}
	}
	return n
}

// replicaKeys join the pods of one template, and a pod whose labels have changed.
func replicaKeys(g *group) []string {
	p := g.pods[0]
	switch {
	case p.hasTemplate():
		return []string{fmt.Sprint("owner ", p.Owner, " ", p.kept)}
	case p.Name != p.ownerName:
		return []string{fmt.Sprint("pod ", p.Name, " ", p.Owner, " ", p.kept)}
	}
	return nil
}

// runKeys join pods whose names, owners and labels agree, generated parts aside.
func runKeys(g *group) (keys []string) {
	for _, p := range g.pods {
		name := stem(p.Name, isGenerated)
		switch p.ownerKind {
		case "":
			keys = append(keys, fmt.Sprint("shape ", p.application(), " ", p.shape()))
			if p.Name != "" {
				keys = append(keys, fmt.Sprint("bare ", p.application(), " ", name, " ", p.trusted))
			}
		case "Job":
			keys = append(keys, fmt.Sprint("job ", p.application(), " ", stem(p.ownerName, isGenerated)))
		default: // owners that only a number tells apart may be different workloads
			keys = append(keys, fmt.Sprint("owned ", p.application(), " ", p.ownerKind, " ", stem(p.ownerName, isRandom), " ", name, " ", p.ownRoles()))
		}
	}
	return keys
}

// ownRoles returns the roles that a controller has given to the single pod.
func (p *pod) ownRoles() set {
	return p.roles.where(func(key, value string) bool { return !p.fixed.has(key, value) })
}

// hasOneRole reports whether no pod has another value for a label that is the role of one.
func (g *group) hasOneRole() bool {
	roles := set{}
	for _, p := range g.pods {
		maps.Copy(roles, p.roles)
	}

	for _, p := range g.pods {
		for key, role := range roles {
			own, has := p.Labels[key]
			if has && roleOf(own) != roleOf(role) {
				return false
			}
		}
	}
	return true
}

// siblingKeys join workloads of one application that do the same, or stand behind one Service.
// Numbered ones need only have something in common.
func siblingKeys(g *group) (keys []string) {
	first := g.pods[0]
	application := first.application()

	var connections []int
	for _, p := range g.pods {
		connections = append(connections, p.Connections...)
		for _, s := range p.Services {
			keys = append(keys, fmt.Sprint("service ", application, " ", s.Name))
		}
	}
	slices.Sort(connections)
	connections = slices.Compact(connections)
	if len(connections) > 0 {
		keys = append(keys, fmt.Sprint("all ", application, " ", connections))
	}

	if len(first.naming) > 0 && first.Owner != "" && stem(first.ownerName, isSerial) != stem(first.ownerName, isRandom) {
		name := stem(first.Name, isSerial)
		for _, c := range connections {
			keys = append(keys, fmt.Sprint("one ", application, " ", name, " ", c))
		}
	}
	return keys
}

// merge joins the groups that have a key in common, also through others, if the result is acceptable.
func (n *namespace) merge(keysOf func(*group) []string, accept func(*group) bool) {
	parent := make([]int, len(n.groups))
	root := func(i int) int {
		for parent[i] != i {
			parent[i] = parent[parent[i]]
			i = parent[i]
		}
		return i
	}

	firstWith := map[string]int{}
	for i, g := range n.groups {
		parent[i] = i
		for _, key := range keysOf(g) {
			if g.pods[0].Apart {
				key = "apart " + key
			}
			if other, found := firstWith[key]; found {
				a, b := root(i), root(other)
				parent[max(a, b)] = min(a, b)
			} else {
				firstWith[key] = i
			}
		}
	}

	parts := make([][]*group, len(n.groups))
	for i, g := range n.groups {
		parts[root(i)] = append(parts[root(i)], g)
	}

	n.groups = nil
	for _, groups := range parts {
		merged := &group{}
		for _, g := range groups {
			merged.pods = append(merged.pods, g.pods...)
		}
		if len(groups) < 2 || !accept(merged) {
			n.groups = append(n.groups, groups...)
			continue
		}

		for _, p := range merged.pods {
			p.group = merged
		}
		n.groups = append(n.groups, merged)
	}
}

// standsApart reports whether trusted labels select the pods of a group and no others.
func (n *namespace) standsApart(g *group) bool {
	shared := g.common(trusted)
	return len(shared) > 0 && len(n.matching(shared)) == len(g.pods)
}

// matching returns the pods that have all the labels.
func (n *namespace) matching(labels set) (pods []*pod) {
	candidates := n.pods
	for key, value := range labels {
		if with := n.byLabel[label{key, value}]; len(with) < len(candidates) {
			candidates = with
		}
	}

	for _, p := range candidates {
		if labels.within(p.Labels) {
			pods = append(pods, p)
		}
	}
	return pods
}
