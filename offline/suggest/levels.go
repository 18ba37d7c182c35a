package suggest

import (
	"errors"
	"slices"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/pernamespace"
	"github.com/weirnet/weir/pkg/policy/types"
)

// coarseRun is what a run knows about the policies for whole namespaces.
type coarseRun struct {
	existing       []*types.Policy // of the directory and the cluster, as they are written
	isForNamespace map[string]bool // by the ID of an existing policy
	isCoarse       map[string]bool // likewise
	levels         pernamespace.Levels
	isDefault      bool // a namespace without suggestions becomes coarse
	isUsed         bool // some namespace is coarse in this run

	policies     map[string]*namespacePolicy // by namespace, those that it has after this run
	unselectable map[string][]flow           // by the server's namespace, the calls that no rule for a workload can name
	public       []string                    // the ports that outside clients may call, with their workloads

	// Labels matter only where a rule has them, so the warnings about those of coarse namespaces wait for the rules.
	unwarned []*pod
	selected map[*workload]bool
}

func newCoarseRun() *coarseRun {
	return &coarseRun{
		isForNamespace: map[string]bool{},
		isCoarse:       map[string]bool{},
		policies:       map[string]*namespacePolicy{},
		unselectable:   map[string][]flow{},
		selected:       map[*workload]bool{},
	}
}

// asksForWorkloads reports whether the options need a policy for each workload.
func (o Options) asksForWorkloads() bool {
	return o.Layout.Shared || o.Layout.DefaultDeny || o.Kind == k8s.KindNetworkPolicy
}

// findLevels decides which namespaces are coarse. Once any is, a run for the whole cluster goes on that way without the
// flag. Otherwise "suggest again" would isolate the egress of kube-system, and --replace would tighten everything.
func (m *maker) findLevels() error {
	c := m.coarse
	c.levels = pernamespace.LevelsOf(c.existing)

	// A new group is as finely protected as its members were.
	ofMembers := pernamespace.Levels{}
	for member, group := range m.nsGroups.ofMember {
		if level := c.levels[member]; level != pernamespace.Open && ofMembers[group] != pernamespace.Tight {
			ofMembers[group] = level
		}
	}
	for group, level := range ofMembers {
		if c.levels[group] == pernamespace.Open {
			c.levels[group] = level
		}
	}

	hasCoarse := c.levels.Has(pernamespace.Coarse)
	tightensAll := !m.opts.Layout.Grow && m.opts.asksForWorkloads()
	c.isDefault = m.opts.Layout.PerNamespace || (hasCoarse && m.opts.Namespace == "" && !tightensAll)
	c.isUsed = c.isDefault
	if m.opts.Namespace != "" {
		c.isUsed = m.isCoarse(m.opts.Namespace)
	}

	if c.isUsed && m.opts.asksForWorkloads() {
		return errors.New("--shared, --default-deny and --kind NetworkPolicy are for the policies of workloads, but here namespaces have one policy each; " +
			"leave the flag out, or tighten one namespace with -n NAMESPACE --replace")
	}
	return nil
}

// isCoarse reports whether a namespace gets no policies for its workloads. Only --replace tightens one, and no run
// makes one coarse again.
func (m *maker) isCoarse(namespace string) bool {
	switch m.coarse.levels[namespace] {
	case pernamespace.Coarse:
		return m.coarse.isDefault || m.opts.Layout.Grow
	case pernamespace.Tight:
		return false
	}
	return m.coarse.isDefault
}

// isNamespacePolicy takes an earlier suggestion.
func (m *maker) isNamespacePolicy(o k8s.Object) bool {
	return m.coarse.isForNamespace[m.asWritten(o).ID()]
}

// isCoarsePolicy takes an earlier suggestion. That of a group shows its rule for the own pods only as it is written.
func (m *maker) isCoarsePolicy(o k8s.Object) bool {
	return m.coarse.isCoarse[m.asWritten(o).ID()]
}

// earlierNamespacePolicy returns the position of a namespace's own policy among its earlier suggestions, or -1.
func (m *maker) earlierNamespacePolicy(namespace string) int {
	return slices.IndexFunc(m.suggestedBefore[namespace], func(o k8s.Object) bool { return o.Name == pernamespace.Name && m.isNamespacePolicy(o) })
}

// admitsNodes reports whether the calls of nodes into a namespace need no rules of their own.
func (m *maker) admitsNodes(namespace string) bool {
	return m.isCoarse(namespace) || m.earlierNamespacePolicy(namespace) >= 0
}

// addUnselectable keeps a call between pods, of which one has no label that stays.
func (c *coarseRun) addUnselectable(f flow, seen *evidence) {
	if f.from.isPod() && f.to.isPod() && f.to.pod.peer == "" {
		f.seen = seen
		c.unselectable[f.to.namespace] = append(c.unselectable[f.to.namespace], f)
	}
}

// warnOfUsedSelectors gives the warnings about labels that chooseSelectors has held back.
func (m *maker) warnOfUsedSelectors() {
	for _, p := range m.coarse.unwarned {
		if m.coarse.selected[p.workload] {
			m.warnOfSelector(p)
		}
	}
}
