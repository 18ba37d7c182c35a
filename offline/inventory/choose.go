package inventory

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/warnings"
)

// Selector selects pods in their namespace.
type Selector struct {
	Labels  map[string]string
	With    []string // keys that a pod must have, with any value
	Without []string // keys that it must lack
}

// String is equal for equal selectors. It has the syntax of kubectl.
func (s Selector) String() string {
	parts := append([]string{set(s.Labels).String()}, s.With...)
	for _, key := range s.Without {
		parts = append(parts, "!"+key)
	}
	return strings.TrimPrefix(strings.Join(parts, ","), ",")
}

// ParseSelector undoes String.
func ParseSelector(text string) (s Selector) {
	s.Labels = map[string]string{}
	for _, part := range strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' }) {
		if key, value, hasValue := strings.Cut(part, "="); hasValue {
			s.Labels[key] = value
		} else if key, isNegated := strings.CutPrefix(part, "!"); isNegated {
			s.Without = append(s.Without, key)
		} else {
			s.With = append(s.With, part)
		}
	}
	return s
}

// Matches reports whether the selector selects a pod with the labels.
func (s Selector) Matches(labels map[string]string) bool {
	has := func(key string) bool {
		_, found := labels[key]
		return found
	}
	lacks := func(key string) bool { return !has(key) }
	return set(s.Labels).within(labels) && !slices.ContainsFunc(s.With, lacks) && !slices.ContainsFunc(s.Without, has)
}

// IsOpen reports whether the selector asks for no label, and so matches almost any new pod.
func (s Selector) IsOpen() bool { return len(s.Labels)+len(s.With) == 0 }

// Workload is the pods that get one selector.
type Workload struct {
	Name     string // without generated parts; empty if the pods have no names
	Selector Selector
	Doubt    string // why the selector may not last or is too wide, and the next step

	// For a line that lists several doubts.
	DoubtKind   warnings.Kind
	DoubtDetail string
}

// ChooseSelectors returns the workload of each pod of a namespace.
func ChooseSelectors(given []LabelledPod, o SelectorOptions) []*Workload {
	pods := make([]*pod, len(given))
	for i := range given {
		pods[i] = newPod(given[i], o)
	}
	n := newNamespace(slices.SortedFunc(slices.Values(pods), func(a, b *pod) int {
		if order := cmp.Or(cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Name, b.Name)); order != 0 {
			return order
		}
		return cmp.Compare(set(a.Labels).String(), set(b.Labels).String())
	}))

	byGroup := map[*group]*Workload{}
	for _, g := range n.groups {
		c := n.choose(g, o.Narrow)
		doubt := c.doubt()
		byGroup[g] = &Workload{Name: g.name(), Selector: c.Selector, Doubt: doubt.Text, DoubtKind: doubt.Kind, DoubtDetail: doubt.Subject}
	}

	workloads := make([]*Workload, len(pods))
	for i, p := range pods {
		workloads[i] = byGroup[p.group]
	}
	return workloads
}

// choice is the selector of a group while it is built.
type choice struct {
	Selector
	*namespace
	own   *group
	first *pod // of own

	lasting    set    // the labels that all its pods have, and against which nothing speaks
	fixed      set    // those by which their owners select them
	kin        []*pod // of other workloads, which match the labels that name this one
	neighbours []*pod // those that still match
}

func (n *namespace) choose(g *group, narrow bool) *choice {
	c := &choice{namespace: n, own: g, first: g.pods[0]}
	shared := c.candidates()
	allTrusted := g.common(trusted)
	c.lasting = shared.where(func(key, value string) bool {
		return allTrusted.has(key, value) && (!n.varying[label{key, value}] || c.first.naming.has(key, value))
	})
	changing := shared.where(func(key, value string) bool { return !c.lasting.has(key, value) })

	c.fixed = g.common(fixed)
	if narrow { // also those of a release, which are otherwise ignored
		c.fixed = g.common(func(p *pod) set { return set(p.OwnerSelector).where(set(p.Labels).has) })
	}

	c.Labels = set{}
	if !narrow || len(g.common(fixed)) == 0 {
		c.Labels = c.start()
	}
	maps.Copy(c.Labels, c.first.kept)
	c.kin = slices.DeleteFunc(n.matching(c.Labels), func(p *pod) bool { return p.group == g })
	c.neighbours = slices.Clone(c.kin)

	c.addLabels(c.lasting)
	c.addLabels(c.fixed)
	c.addKeys()
	if !c.IsOpen() {
		c.excludeKeys()
	}
	c.addLabels(changing)
	if narrow {
		c.addLabels(g.common(usable))
	}

	if c.IsOpen() { // an empty selector would match the whole namespace
		c.addAll(g.common(allLabels))
	}
	c.excludeKeys()
	return c
}

// candidates returns the labels that the selector may have. Those outside an owner's selector can be edited at any time.
func (c *choice) candidates() set {
	shared := c.own.common(usable)
	owners := c.own.common(fixed)
	if len(owners) == 0 {
		return shared
	}
	return shared.where(func(key, value string) bool { return owners.has(key, value) || c.first.naming.has(key, value) })
}

// start returns the labels that name the workload. Without a naming label, it takes those whose value is in the pod's
// name.
func (c *choice) start() set {
	start := c.lasting.where(c.own.common(naming).has)
	if len(start) == 0 {
		start = c.lasting.where(func(key, value string) bool { return c.isInName(value) && !c.first.namesPart(key, value) })
	}
	// Nothing tells these labels apart, but a person has written them all.
	if len(start) == 0 && (c.first.hasTemplate() || (c.first.Owner == "" && !looksGenerated(c.first.Name))) {
		start = maps.Clone(c.lasting)
	}

	// The next pod of an owner, or behind a Service, has only the labels for which these ask.
	narrowTo := func(selector set) {
		if part := start.where(selector.has); len(part) > 0 {
			start = part
		}
	}
	narrowTo(c.own.common(func(p *pod) set { return p.OwnerSelector }))
	for _, p := range c.own.pods {
		for _, s := range p.Services {
			narrowTo(s.Selector)
		}
	}
	return start
}

func (c *choice) isInName(value string) bool {
	return !slices.ContainsFunc(c.own.pods, func(p *pod) bool { return !hasWords(p.Name, value) })
}

func (c *choice) addAll(labels set) {
	maps.Copy(c.Labels, labels)
	c.neighbours = slices.DeleteFunc(c.neighbours, func(p *pod) bool { return !labels.within(p.Labels) })
}

// addLabels adds the best of some labels, one at a time, while that keeps a neighbour out or the selector is open.
func (c *choice) addLabels(labels set) {
	for {
		var best string
		var bestRank []int
		for _, key := range labels.keys() {
			left := count(c.neighbours, func(p *pod) bool { return set(p.Labels).has(key, labels[key]) })
			if left == len(c.neighbours) && !c.IsOpen() {
				continue
			}
			if rank := c.rank(key, labels[key], left); bestRank == nil || slices.Compare(rank, bestRank) < 0 {
				best, bestRank = key, rank
			}
		}

		if bestRank == nil {
			return
		}
		c.addAll(set{best: labels[best]})
	}
}

// rank is lower for a label that is more like a name. left is the number of neighbours that have it too.
func (c *choice) rank(key, value string, left int) []int {
	number := func(b bool) int {
		if b {
			return 1
		}
		return 0
	}
	return []int{
		number(c.varying[label{key, value}]),
		number(placeKey.MatchString(key)),
		number(c.first.namesPart(key, value)),
		number(!c.first.naming.has(key, value)),
		number(!c.isInName(value)),
		number(c.varyingKeys[key]),
		left,
		number(slices.Contains([]string{"", "true", "false"}, strings.ToLower(value))),
	}
}

// addKeys asks for the keys that a controller gives all its pods, whatever their values are.
func (c *choice) addKeys() {
	for _, key := range c.first.usable.keys() {
		lacks := func(p *pod) bool {
			_, has := p.Labels[key]
			return !has
		}
		domain, _, hasDomain := strings.Cut(key, "/")
		ofController := hasDomain && !strings.HasSuffix(domain, "kubernetes.io") && looksGenerated(c.first.usable[key])
		if !ofController || slices.ContainsFunc(c.own.pods, lacks) {
			continue
		}

		// Alone, a key is enough only if no neighbour has it.
		excluded := count(c.neighbours, lacks)
		isEnough := excluded == len(c.neighbours) && !c.first.hasTemplate()
		if (c.IsOpen() && isEnough) || (!c.IsOpen() && excluded > 0) {
			c.With = append(c.With, key)
			c.neighbours = slices.DeleteFunc(c.neighbours, lacks)
		}
	}
}

// excludeKeys keeps each neighbour out by a key that no pod of the workload has.
func (c *choice) excludeKeys() {
	taken := map[string]bool{}
	for _, p := range c.own.pods {
		for key := range p.Labels {
			taken[key] = true
		}
	}

	c.neighbours = slices.DeleteFunc(c.neighbours, func(p *pod) bool {
		keys := slices.Concat(p.naming.keys(), p.trusted.keys(), p.usable.keys())
		if c.IsOpen() {
			keys = append(keys, set(p.Labels).keys()...)
		}
		if slices.ContainsFunc(keys, func(key string) bool { return slices.Contains(c.Without, key) }) {
			return true
		}

		i := slices.IndexFunc(keys, func(key string) bool { return !taken[key] })
		if i >= 0 {
			c.Without = append(c.Without, keys[i])
		}
		return i >= 0
	})
}

func count(pods []*pod, meets func(*pod) bool) (n int) {
	for _, p := range pods {
		if meets(p) {
			n++
		}
	}
	return n
}

// name returns the words with which the names of all pods begin.
func (g *group) name() string {
	first := g.pods[0]
	oneOwner := !slices.ContainsFunc(g.pods, func(p *pod) bool { return p.Owner != first.Owner })
	if oneOwner && first.hasTemplate() && first.ownerKind != "Job" && first.ownerKind != "ReplicaSet" {
		return first.ownerName
	}

	wordsOf := func(p *pod) []string {
		if p.hasTemplate() {
			return words(stem(p.ownerName, isGenerated))
		}
		return words(stem(p.Name, isGenerated))
	}
	prefix := wordsOf(first)
	for _, p := range g.pods {
		own := wordsOf(p)
		for len(prefix) > len(own) || !slices.Equal(prefix, own[:len(prefix)]) {
			prefix = prefix[:len(prefix)-1]
		}
	}
	return strings.Join(prefix, "-")
}
