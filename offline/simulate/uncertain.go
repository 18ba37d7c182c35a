package simulate

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
)

// UncertainChange is a change at one end of connections in a partial world. A pod that was not read
// may match any selector, so no verdict between the known pods can rule out an effect.
type UncertainChange struct {
	Policy  string   `json:"policy"` // with its place
	MayOpen bool     `json:"mayOpen"`
	Rules   []string `json:"rules"` // such as "adds allow of ingress from app=web on 80/TCP"
	// ReportedAs is set if the certain changes name all these rules, or their policy. It is one of those names.
	ReportedAs string `json:"reportedAs,omitempty"`
	// InWords says the same as Rules, for people. It may be empty.
	InWords []string `json:"-"`
}

// ownedClause is a clause with what its keys stand for.
type ownedClause struct {
	clause
	of  *types.Policy
	who types.Peer
}

// clauseSet holds the clauses of a cluster.
type clauseSet struct {
	all         []ownedClause
	has         map[clause]bool
	byNamespace map[string][]ownedClause
}

func newClauseSet(policies []*types.Policy, tied tiedPolicies) clauseSet {
	s := clauseSet{has: map[clause]bool{}, byNamespace: map[string][]ownedClause{}}
	for _, p := range policies {
		tied.eachClause(p, func(cl clause, peer types.Peer) {
			c := ownedClause{clause: cl, of: p, who: peer}
			namespace := p.Resource.Namespace
			s.all = append(s.all, c)
			s.has[cl] = true
			s.byNamespace[namespace] = append(s.byNamespace[namespace], c)
		})
	}
	return s
}

func (d *differ) clauseSets(tied tiedPolicies) [2]clauseSet {
	return [2]clauseSet{newClauseSet(d.clusters[0].world.Policies, tied), newClauseSet(d.clusters[1].world.Policies, tied)}
}

// anyNear asks the clauses that may be about the same pods as c.
func (s clauseSet) anyNear(c ownedClause, is func(ownedClause) bool) bool {
	if namespace := c.of.Resource.Namespace; namespace != "" {
		return slices.ContainsFunc(s.byNamespace[namespace], is) || slices.ContainsFunc(s.byNamespace[""], is)
	}
	return slices.ContainsFunc(s.all, is)
}

// overrides reports whether a clause allows only what a rule denies for the same pods, whichever those are.
// In the other tiers and in Calico's policies, the order decides instead.
func (s clauseSet) overrides(c ownedClause) bool {
	if c.verdict != types.Allow || c.rank.tier != types.TierNormal || c.of.Order != nil {
		return false
	}

	c.verdict, c.request = types.Deny, ""
	return s.anyNear(c, c.impliedBy)
}

// uncertain lists the changes that may affect pods which were not read. In a partial world these are the clauses that
// one cluster has and the other does not imply, and those that gain or lose a pod or a namespace by its labels.
// In a complete world, only a namespace without pods has such a change, because its pods come from elsewhere.
func (d *differ) uncertain() {
	partial := d.clusters[0].world.Partial || d.clusters[1].world.Partial
	moved := relabelled{namespaces: d.relabelledNamespaces(partial)}
	if partial {
		moved.pods = d.relabelledPods()
	} else if len(moved.namespaces) == 0 {
		return
	}

	sets := d.clauseSets(tiedIn(d.clusters))
	listed := map[string]int{} // positions in d.Uncertain, by policy
	reported := d.reportedCauses()

	for i := range slices.Backward(d.clusters) { // the new place of a policy is shown
		for _, c := range sets[i].all {
			verb := [...]string{"removes", "adds"}[i]
			shown := true // whether a verdict with this rule may stand for the change
			words := verb + " " + c.String()
			if sets[1-i].has[c.clause] {
				name, isPod := moved.onlyOn(i, c)
				if name == "" {
					continue
				}
				verb = "by the labels of " + name + ", " + verb
				shown = isPod
				words = c.matchedBy(name, i == 1)
			} else if !partial || sets[1-i].anyNear(c, c.impliedBy) {
				continue
			}
			if !d.asksAbout(c) {
				continue
			}

			opens := c.verdict != [...]types.Verdict{types.Allow, types.Deny}[i]
			opens = opens && !d.wasUnrestricted(sets[0], c) && !sets[1].overrides(c)
			cause := reported.of(c, opens)

			n, ok := listed[c.of.Resource.ID()]
			if !ok {
				n = len(d.Uncertain)
				listed[c.of.Resource.ID()] = n
				d.Uncertain = append(d.Uncertain, UncertainChange{Policy: c.of.Resource.Placed(), ReportedAs: cause})
			}
			u := &d.Uncertain[n]
			u.MayOpen = u.MayOpen || opens
			u.Rules = append(u.Rules, verb+" "+c.String())
			u.InWords = appendJoiningPorts(u.InWords, words, c.portInWords())
			if cause == "" || !shown {
				u.ReportedAs = ""
			}
		}
	}

	for i := range d.Uncertain {
		d.Uncertain[i].Rules = slices.Compact(d.Uncertain[i].Rules)
		d.Uncertain[i].InWords = slices.Compact(d.Uncertain[i].InWords)
	}
}

// appendJoiningPorts appends a line that ends with its port. If the last line differs only in its ports, it gets this one too.
func appendJoiningPorts(lines []string, line, port string) []string {
	last := len(lines) - 1
	if last >= 0 && lines[last] != line && strings.HasSuffix(line, " on "+port) && strings.HasPrefix(lines[last], strings.TrimSuffix(line, port)) {
		lines[last] += ", " + port
		return lines
	}
	return append(lines, line)
}

// wasUnrestricted reports whether a clause allows traffic that nothing restricted before. The first policy of a pod only closes.
func (d *differ) wasUnrestricted(old clauseSet, c ownedClause) bool {
	isFirst := d.clusters[0].world.Mode != types.ModeAlways && !old.anyNear(c, c.mayBeRestrictedBy)
	return c.verdict == types.Allow && (isFirst || old.admitsEveryRequest(c))
}

// admitsEveryRequest reports whether the connections of an ingress clause are allowed, and no rule limits their requests.
// At egress, a new DNS rule may make rules for names take effect.
func (s clauseSet) admitsEveryRequest(c ownedClause) bool {
	if c.request == "" || c.direction != types.Ingress {
		return false
	}

	c.request = ""
	limits := func(o ownedClause) bool { return o.request != "" && c.mayBeRestrictedBy(o) }
	return s.anyNear(c, c.impliedBy) && !s.anyNear(c, limits)
}

// causes holds the rules and policies that the certain changes name, and whether one of those changes opens.
type causes map[string]bool

func (d *differ) reportedCauses() causes {
	all := causes{}
	add := func(opens bool, names ...string) {
		for _, name := range names {
			all[name] = all[name] || opens
		}
	}

	for _, c := range d.Changes {
		add(c.Risk != Closed, slices.Concat(c.Old.Rules, c.New.Rules)...)
	}
	for _, i := range d.Isolations {
		add(!i.Isolated, i.By...)
	}
	for _, u := range d.Unmatched {
		add(u.MayOpen, u.Policy)
	}
	return all
}

// of returns the name under which a clause is reported, or "". One that opens must not hide behind a change that closes.
func (all causes) of(c ownedClause, opens bool) string {
	names := []string{c.of.Resource.Placed()}
	for _, r := range c.of.Rules {
		if c.comesFrom(r) {
			names = append(names, r.Ref.String())
		}
	}

	for _, name := range slices.Backward(names) {
		if opened, ok := all[name]; ok && (opened || !opens) {
			return name
		}
	}
	return ""
}

func (c ownedClause) comesFrom(r types.Rule) (found bool) {
	alone := types.Policy{Subject: c.of.Subject, Rules: []types.Rule{r}}
	eachClause(&alone, func(cl clause, _ types.Peer) { found = found || cl == c.clause })
	return found
}

// relabelled holds the old and the new form of what has other labels now.
type relabelled struct {
	pods, namespaces [][2]End
}

// onlyOn returns the name of a pod or namespace that a clause selects in cluster i, but not in the other one.
func (r relabelled) onlyOn(i int, c ownedClause) (name string, isPod bool) {
	for _, n := range r.namespaces {
		gains := func(s labels.Selector) bool { return mayHavePods(n[i], s) && !mayHavePods(n[1-i], s) }
		if (!c.of.Nodes && gains(c.of.Subject)) || (c.who.Labels != nil && gains(*c.who.Labels)) {
			return "the namespace " + n[i].Name, false
		}
	}

	for _, p := range r.pods {
		if (c.governs(p[i]) && !c.governs(p[1-i])) || (c.names(p[i]) && !c.names(p[1-i])) {
			return p[i].Name, true
		}
	}
	return "", false
}

// mayHavePods reports whether a namespace meets all that a selector asks of namespaces.
func mayHavePods(namespace End, s labels.Selector) bool {
	_, hasCluster := namespace.Labels.Get(labels.SourceK8s, labels.KeyCluster)
	for r := range s.All() {
		isAboutCluster := hasCluster && r.Key == labels.KeyCluster
		if (isAboutNamespace(r) || isAboutCluster) && !labels.NewSelector(r).Matches(namespace.Labels) {
			return false
		}
	}
	return true
}

func isAboutNamespace(r labels.Requirement) bool {
	return r.Key == labels.KeyPodNamespace || strings.HasPrefix(r.Key, labels.KeyNamespaceLabels)
}

// relabelledNamespaces returns ends with just the labels that a pod gets from its namespace.
// Those with a known pod count only in a partial world.
func (d *differ) relabelledNamespaces(partial bool) (out [][2]End) {
	old, now := d.clusters[0].world.namespaces, d.clusters[1].world.namespaces
	names := slices.AppendSeq(slices.Collect(maps.Keys(old)), maps.Keys(now))
	slices.Sort(names)

	for _, name := range slices.Compact(names) {
		if maps.Equal(old[name], now[name]) {
			continue
		}
		namespace, suffix := target.CutCluster(name)
		isInside := func(p Pod) bool {
			return strings.HasPrefix(p.Name, namespace+"/") && d.clusters[1].world.peerOf(p.Name) == suffix
		}
		hasPods := slices.ContainsFunc(d.clusters, func(c *classifier) bool { return slices.ContainsFunc(c.world.Pods, isInside) })
		if hasPods && !partial {
			continue
		}

		cluster := "" // a single cluster leaves it open, because its namespace may be in others too
		if w := &d.clusters[1].world; w.isMesh() {
			cluster = w.memberOf(suffix).name
		}
		end := func(own map[string]string) End {
			return End{Name: name, Labels: labels.PodLabels(labels.Pod{Namespace: namespace, Cluster: cluster, NamespaceLabels: own})}
		}
		out = append(out, [2]End{end(old[name]), end(now[name])})
	}
	return out
}

// relabelledPods returns the old and the new end of each pod whose labels differ.
func (d *differ) relabelledPods() (out [][2]End) {
	for _, p := range d.clusters[1].world.Pods {
		old, now := d.clusters[0].byName[p.Name], d.clusters[1].byName[p.Name]
		if len(old) > 0 && len(now) > 0 && !old[0].Labels.Equal(p.Labels) {
			out = append(out, [2]End{old[0], now[0]})
		}
	}
	return out
}

// asksAbout reports whether a clause may decide a connection of the query.
func (d *differ) asksAbout(c ownedClause) bool {
	for _, name := range []string{d.Pod, d.To} {
		ends := d.clusters[1].byName[name]
		if len(ends) > 0 && c.peer != "" && !mayMatch(c.of.Subject, ends[0]) && !mayBePeer(c.who, ends[0]) {
			return false
		}
	}

	onlyByLabels := c.who.Labels != nil && c.who.Entity == "" && c.who.Name == ""
	if d.To == target.World && (c.direction == types.Ingress || onlyByLabels) {
		return false
	}
	return d.Ports == nil || slices.ContainsFunc(d.Ports, func(p target.Port) bool { return mayBePort(c.port, ipv4.key(p)) })
}

func (c ownedClause) governs(e End) bool { return c.of.Subject.Matches(e.Labels) }
func (c ownedClause) names(e End) bool   { return c.who.Labels != nil && c.who.Labels.Matches(e.Labels) }

// impliedBy reports whether another clause says the same about at least the same traffic.
func (c ownedClause) impliedBy(o ownedClause) bool {
	sameEffect := c.direction == o.direction && c.verdict == o.verdict && c.rank == o.rank && c.request == o.request
	sameKind := c.of.Nodes == o.of.Nodes && (c.peer == "") == (o.peer == "")
	if !sameEffect || !sameKind {
		return false
	}

	mine, theirs := rangeOf(c.port, nil), rangeOf(o.port, nil)
	withinRange := o.port.Name == "" && theirs.first <= mine.first && mine.end <= theirs.end
	ports := c.port == o.port || o.port == types.Port{} || withinRange
	return ports && (c.peer == o.peer || isWithin(c.who, o.who)) && isNarrower(c.of.Subject, o.of.Subject)
}

// mayBeRestrictedBy reports whether another clause may keep some traffic of the same pods from passing.
func (c ownedClause) mayBeRestrictedBy(o ownedClause) bool {
	restricts := o.verdict == types.Deny || o.request != ""
	mayShareSubject := c.of.Nodes == o.of.Nodes && !areDisjoint(c.of.Subject, o.of.Subject)
	return c.direction == o.direction && restricts && mayShareSubject
}

// inWords leaves out what every pod has: the cluster's name, and some namespace.
func inWords(s labels.Selector) string {
	anyNamespace := func(r labels.Requirement) bool { return r.Key == labels.KeyPodNamespace && r.Operator == labels.Exists }
	all := s.Requirements()
	own := slices.DeleteFunc(slices.Clone(all), func(r labels.Requirement) bool { return r.Key == labels.KeyCluster || anyNamespace(r) })

	text := labels.NewSelector(own...).Text(labels.Requirement.WrittenKey)
	switch {
	case !slices.ContainsFunc(all, anyNamespace) || slices.ContainsFunc(own, isAboutNamespace):
		return text
	case len(own) == 0:
		return "all pods"
	}
	return text + " in any namespace"
}

// otherClusters says which clusters a peer selects, if the subject has a cluster and the peer differs from it.
func otherClusters(subject, peer labels.Selector) string {
	clustersOf := func(s labels.Selector) labels.Selector {
		return labels.NewSelector(slices.DeleteFunc(s.Requirements(), func(r labels.Requirement) bool { return r.Key != labels.KeyCluster })...)
	}

	own, theirs := clustersOf(subject), clustersOf(peer)
	if own.IsEmpty() || own.Key() == theirs.Key() {
		return ""
	}
	if theirs.IsEmpty() {
		if SelectsIn(anyOtherCluster, peer) {
			return " of all clusters"
		}
		return ""
	}
	return " with " + theirs.Text(func(labels.Requirement) string { return "cluster" })
}

func (c ownedClause) String() string {
	if c.peer == "" {
		return fmt.Sprintf("isolation of %s for %s", c.direction, inWords(c.of.Subject))
	}

	word := [...]string{types.Ingress: "from", types.Egress: "to"}[c.direction]
	return fmt.Sprintf("%s of %s %s %s on %s", c.verdict, c.direction, word, c.peerInWords(), c.portInWords())
}

// areDisjoint reports whether two selectors ask for different values of one label.
func areDisjoint(a, b labels.Selector) bool {
	for r := range a.All() {
		for o := range b.All() {
			if byNamespaceKey(r).Key != byNamespaceKey(o).Key || r.Operator != labels.In || o.Operator != labels.In {
				continue
			}
			if !slices.ContainsFunc(r.Values, func(v string) bool { return slices.Contains(o.Values, v) }) {
				return true
			}
		}
	}
	return false
}
