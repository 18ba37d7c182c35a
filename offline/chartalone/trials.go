package chartalone

import (
	"regexp"
	"slices"
	"strings"
)

// trial is a set of values under which a part of a change takes effect.
type trial struct {
	switches
	units    [2]*unit // of a template with policies
	goals    []goal
	distance int // between the policies of both sides

	failed bool // Helm could not render it
}

// goal is a piece that must run.
type goal struct {
	unit  *unit
	piece *piece
}

func (s *solver) meets(goals []goal, set switches) bool {
	return !slices.ContainsFunc(goals, func(g goal) bool { return !s.run(g.unit, set).ran(g.piece) })
}

// shows reports whether other values can stand for those of a trial.
func (s *solver) shows(t *trial, set switches) bool {
	return s.meets(t.goals, set) && s.faults(t.units, set) == 0 && s.distance(t.units, set) >= t.distance
}

// distance counts the fields that only one side of a template prints.
func (s *solver) distance(units [2]*unit, set switches) (count int) {
	surplus := map[string]int{}
	for side, u := range units {
		for _, field := range s.run(u, set).fields() {
			surplus[field] += 2*side - 1
		}
	}
	for _, n := range surplus {
		count += max(n, -n)
	}
	return count
}

// attempt returns a trial in which all goals run and both sides are valid, or nil.
func (s *solver) attempt(units [2]*unit, set switches, goals ...goal) *trial {
	if s.isSpent() {
		return nil
	}
	for _, g := range goals {
		var found bool
		set, found = s.reach(g.unit, g.piece, set)
		if !found {
			return nil
		}
	}

	set, valid := s.repair(units, set, func(set switches) bool { return s.meets(goals, set) })
	if !valid || !s.meets(goals, set) {
		return nil
	}
	return &trial{switches: set, units: units, goals: goals, distance: s.distance(units, set)}
}

// attemptOnEither tries the other side too, because the change itself may keep a piece from running.
func (s *solver) attemptOnEither(c *change, side int, p *piece, set switches) *trial {
	t := s.attempt(c.units, set, goal{c.units[side], p})
	if twin := c.twins[p]; t == nil && twin != nil {
		return s.attempt(c.units, set, goal{c.units[1-side], twin})
	}
	return t
}

// trialsOf returns the trials that bring out an edit, and whether they show all that values can make of it.
func (s *solver) trialsOf(c *change, e edit) (trials []*trial, complete bool) {
	u := c.units[e.side]
	if s.isSpent() || e.list == nil || u.tree.Name != bodyName || !u.isShownByObjects(e.piece) {
		return nil, false
	}

	s.frozen = c.changedPaths(e)

	// First turn on the line of the policy that needs the edit, and then go on to the edit itself.
	user := s.attemptOnEither(c, e.side, e.user, nil)
	if user == nil {
		return nil, s.isDead(u, e.user) && e.user == e.piece
	}
	own := s.attemptOnEither(c, e.side, e.piece, user.switches)
	if own == nil {
		return []*trial{user}, s.isDead(u, e.piece)
	}
	trials = []*trial{user, own}

	// A variable or a definition may also feed lines in other branches.
	for _, p := range u.readersOf(e.piece) {
		if t := s.attemptOnEither(c, e.side, p, own.switches); t != nil {
			trials = append(trials, t)
		}
	}

	// Lines that have moved into or out of a branch differ where that is not taken.
	if e.kind == closing {
		e.piece = u.pieces[slices.IndexFunc(u.pieces, func(p *piece) bool { return slices.Contains(p.needs, e.piece) })]
	}
	if e.kind == literal || c.units[1-e.side] == nil || (e.kind == condition && !c.decides(e)) {
		return trials, !s.isSpent()
	}
	more, complete := s.variations(c, e, own)
	return append(trials, more...), complete && !s.isSpent()
}

// isDead reports whether a piece lies in a branch that no input can take, as for an argument that a caller never gives.
func (s *solver) isDead(u *unit, p *piece) bool {
	readsInput := func(p *piece) bool { return len(p.reads) > 0 || p.readsCluster() }
	for _, g := range p.guards {
		if g.condition.isLoop() { // the fields of its entries are not known
			return false
		}
		if slices.ContainsFunc(sourcesOf([]*piece{g.condition}), readsInput) {
			continue
		}
		if set, found := s.reach(u, g.condition, nil); found && !s.run(u, set).hasFailed(g.condition) && !s.run(u, set).lists[g.list()] {
			return true
		}
	}
	return false
}

// isShownByObjects is false for a piece whose effect no rendering of a first installation has among its policies.
func (u *unit) isShownByObjects(p *piece) bool {
	return !u.indirect[p.user] && !slices.ContainsFunc(needsOf([]*piece{p}), (*piece).readsHistory)
}

// readersOf returns the pieces that use what a piece computes, one for each branch.
func (u *unit) readersOf(source *piece) (readers []*piece) {
	if source.printed || source.kind == condition {
		return nil
	}
	for _, p := range u.pieces {
		isKnown := slices.ContainsFunc(readers, func(known *piece) bool { return known.list == p.list })
		if !isKnown && p.kind != literal && slices.Contains(sourcesOf([]*piece{p}), source) {
			readers = append(readers, p)
		}
	}
	return readers
}

// variations tries the switches that an edited expression reads. It returns those under which the two sides differ in
// a further way.
func (s *solver) variations(c *change, e edit, base *trial) (trials []*trial, complete bool) {
	variables, foreign := c.units[e.side].variablesOf(append(entryFilters(e.piece), e.piece)...)
	if twin := c.twins[e.piece]; twin != nil {
		more, _ := c.units[1-e.side].variablesOf(twin)
		variables = mergeVariables(variables, more)
	}
	tries, complete := s.combinations(s.free(variables), base.switches)

	// Of the values with which a condition takes the same branches on both sides, one stands for all.
	branches := func(set switches) (taken [2]bool) {
		for i, p := range []*piece{e.piece, c.twins[e.piece]} {
			taken[i] = p != nil && p.branch != nil && s.run(c.units[(e.side+i)%2], set).lists[p.branch.List]
		}
		return taken
	}
	farthest := map[[2]bool]int{branches(base.switches): base.distance}

	for _, try := range tries {
		if s.isSpent() {
			return trials, false
		}
		if e.kind == condition && len(farthest) == 1 && !s.meets(base.goals, try) {
			try = s.reachAgain(base.goals[0], try, variables)
		}

		taken := branches(try)
		known, isSeen := farthest[taken]
		if !s.meets(base.goals, try) || (isSeen && s.distance(c.units, try) <= known) {
			continue
		}

		set, valid := s.repair(c.units, try, func(set switches) bool { return branches(set) == taken })
		distance := s.distance(c.units, set)
		if valid && distance > known {
			trials = append(trials, &trial{switches: set, units: c.units, goals: base.goals, distance: distance})
		}
		if valid {
			farthest[taken] = max(known, distance)
		}
	}

	if e.kind != condition {
		return trials, true
	}
	hasTakenBoth := len(farthest) > 1 || len(e.values) > 0
	differs := slices.ContainsFunc(append(trials, base), func(t *trial) bool {
		taken := branches(t.switches)
		return t.distance > 0 && (taken[0] != taken[1] || c.twins[e.piece] == nil)
	})
	return trials, hasTakenBoth && (differs || (complete && !foreign))
}

// entryFilters returns the conditions between a loop and a piece in it. The piece may have run for some entries,
// while only one that is turned off makes a difference.
func entryFilters(p *piece) (conditions []*piece) {
	inLoop := false
	for _, g := range p.guards {
		if inLoop {
			conditions = append(conditions, g.condition)
		}
		inLoop = inLoop || g.condition.isLoop()
	}
	return conditions
}

// reachAgain looks for another way to a condition whose variables also occur in those around it.
func (s *solver) reachAgain(g goal, set switches, kept []variable) switches {
	defer func(frozen []string) { s.frozen = frozen }(s.frozen)
	s.freeze(kept)

	more, _ := s.reach(g.unit, g.piece, set)
	return set.and(more)
}

func (s *solver) freeze(variables []variable) {
	for _, v := range variables {
		s.frozen = append(slices.Clip(s.frozen), strings.Join(v.path, "."))
	}
}

// changedPaths returns the dotted paths of the values that an edit changes.
func (c *change) changedPaths(e edit) (paths []string) {
	for _, v := range e.values {
		if name, ok := strings.CutPrefix(v.name, ".Values."); ok {
			paths = append(paths, strings.Join(c.units[e.side].member.absolute(strings.Split(name, ".")), "."))
		}
	}
	return paths
}

func mergeVariables(all, more []variable) []variable {
	for _, v := range more {
		i := slices.IndexFunc(all, func(known variable) bool { return slices.Equal(known.path, v.path) })
		if i < 0 {
			all = append(all, v)
		} else {
			all[i].choices = joined(all[i].choices, v.choices, compact)
		}
	}
	return all
}

var namedPort = regexp.MustCompile(`port: *["']?[a-z{]`)

// trialsOfLabel returns the trials in which a pod has a changed label while a policy of its chart selects by it.
func (s *solver) trialsOfLabel(r Release, l labelEdit) (trials []*trial, complete bool) {
	if s.isSpent() || l.evadesPolicies() {
		return nil, false
	}

	s.frozen = nil
	variables, _ := l.unit.variablesOf(l.sources...)
	s.freeze(variables)

	complete = true
	for _, pair := range r.pairs() {
		u := pair[l.side]
		if u == nil || !l.concerns(u.member.path, u.selectors) {
			continue
		}

		var tried *piece
		for _, p := range u.pieces {
			if (tried != nil && slices.Equal(tried.guards, p.guards)) || !l.SelectedIn(u.selecting[p]) || (l.isShown && u.deployedResult().ran(p)) {
				continue
			}
			if l.Key == portKey && !namedPort.MatchString(u.selecting[p]) {
				continue
			}
			tried = p

			t := s.attempt(pair, nil, goal{l.unit, l.piece}, goal{u, p})
			if t != nil {
				trials = append(trials, t)
			}
			// A pod and a policy may exclude each other.
			complete = complete && (t != nil || (s.attempt(pair, nil, goal{u, p}) != nil && s.attempt([2]*unit{}, nil, goal{l.unit, l.piece}) != nil))
		}
	}
	return trials, complete && !s.isSpent()
}
