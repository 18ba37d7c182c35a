package chartalone

import (
	"encoding/json"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"text/template"
	"time"

	"github.com/weirnet/weir/pkg/policy/k8s"
)

const (
	maxRuns      = 3000             // of templates, for all searches of a change
	maxSearch    = 30 * time.Second // for huge templates; it leaves the fallback its time
	maxDraws     = 64               // of values for one condition
	brokenFaults = 1000             // of a template whose output is no YAML
)

// solver searches for values under which pieces run. It knows nothing of the logic of a condition: it draws
// other values for what the condition reads, runs the template, and then drops the values that were not needed.
type solver struct {
	random  *rand.Rand
	results map[runKey]*outcome
	begun   time.Time
	frozen  []string // dotted paths of the values whose change is being judged
}

type runKey struct {
	unit     *unit
	switches string
}

// outcome is a run of a template without forced branches.
type outcome struct {
	*result
	faults func() int      // 0: Helm would print valid policies
	fields func() []string // of the policies, as parts of their JSON
}

func newSolver() *solver {
	return &solver{random: rand.New(rand.NewPCG(1, 1)), results: map[runKey]*outcome{}, begun: time.Now()}
}

func (s *solver) isSpent() bool { return len(s.results) >= maxRuns || time.Since(s.begun) > maxSearch }

func (s *solver) run(u *unit, set switches) *outcome {
	key := runKey{u, set.String()}
	if s.results[key] == nil {
		r := u.run(nil, set.and(nil))
		s.results[key] = &outcome{
			result: r,
			faults: sync.OnceValue(func() int { return u.faultsOf(r) }),
			fields: sync.OnceValue(func() []string { return strings.Split(compact(r.policies), ",") }),
		}
	}
	return s.results[key]
}

// uselessValue matches a stand-in, and the example as the name of a port, which would hide what a number opens.
var uselessValue = regexp.MustCompile(standInPrefix + `|"ports?":(\[[^\]{]*)?"` + exampleText)

func (u *unit) faultsOf(r *result) (faults int) {
	if r.err != nil || r.onlyAsText {
		return brokenFaults
	}
	for _, p := range u.allPieces() {
		if p.kind != literal && r.hasFailed(p) {
			faults++
		}
	}
	for _, p := range r.policies {
		faults += len(uselessValue.FindAllString(compact(p.fields()), -1)) + problemsOf(p)
		if p.lacksName() {
			faults++
		}
	}
	return faults + len(r.assumed)
}

// problemsOf counts the reasons for which Weir would refuse a policy.
func problemsOf(p Policy) int {
	text, _ := json.Marshal(p) // it came from JSON
	documents, err := k8s.Split(text, "")
	switch {
	case err != nil || len(documents) == 0:
	case strings.Contains(documents[0].APIVersion, "calico"):
		_, err = documents[0].Calico()
	case strings.HasSuffix(p.Kind(), "Policy"):
		var objects []k8s.Object
		objects, err = k8s.Decode(text, "")
		if err == nil {
			_, err = k8s.TranslateAll(objects, k8s.Options{})
		}
	}
	return countErrors(err)
}

func countErrors(err error) (count int) {
	all, isJoined := err.(interface{ Unwrap() []error })
	if !isJoined && err != nil {
		return 1
	}
	if isJoined {
		for _, one := range all.Unwrap() {
			count += countErrors(one)
		}
	}
	return count
}

func (s *solver) faults(units [2]*unit, set switches) int {
	return s.run(units[before], set).faults() + s.run(units[after], set).faults()
}

// free leaves out the variables that would hide the change of a value.
func (s *solver) free(variables []variable) []variable {
	return slices.DeleteFunc(variables, func(v variable) bool {
		name := strings.Join(v.path, ".")
		return slices.ContainsFunc(s.frozen, func(frozen string) bool { return isBelow(name, frozen) || isBelow(frozen, name) })
	})
}

// reach adds the switches under which a piece runs.
func (s *solver) reach(u *unit, p *piece, set switches) (_ switches, found bool) {
	set = set.and(u.member.switches)
	for i, g := range p.guards {
		isTaken := func(set switches) bool {
			lists := s.run(u, set).lists
			return !slices.ContainsFunc(p.guards[:i+1], func(g guard) bool { return !lists[g.list()] })
		}
		if isTaken(set) {
			continue
		}

		variables, _ := u.variablesOf(g.condition)
		tries, _ := s.combinations(s.free(variables), set)
		first := slices.IndexFunc(tries, func(try switches) bool { return !s.isSpent() && isTaken(try) })
		if first < 0 {
			return nil, false
		}
		set = fewest(tries[first], set, isTaken)
	}
	return set, s.run(u, set).ran(p)
}

// combinations returns a base with all choices for the variables, the smallest changes first. Of too many it returns a sample.
func (s *solver) combinations(variables []variable, base switches) (tries []switches, complete bool) {
	others := func(v variable) []any {
		given, isSet := base[strings.Join(v.path, ".")]
		if !isSet {
			return v.choices
		}
		return slices.DeleteFunc(append(slices.Clone(v.choices), v.current), func(c any) bool { return compact(c) == compact(given.value) })
	}

	changes := []switches{nil}
	for _, v := range variables {
		for _, earlier := range changes[:min(len(changes), maxDraws)] {
			for _, choice := range others(v) {
				changes = append(changes, earlier.with(v.path, choice))
			}
		}
	}
	slices.SortStableFunc(changes, func(a, b switches) int { return len(a) - len(b) })

	complete = len(changes) <= maxDraws
	if !complete {
		changes = slices.DeleteFunc(changes, func(c switches) bool { return len(c) > 1 })
		for range maxDraws {
			var drawn switches
			for _, v := range variables {
				// An emptied table would take the other variables with it.
				if choices := others(v); len(choices) > 0 && choices[0] != nil && s.random.IntN(2) == 0 {
					drawn = drawn.with(v.path, choices[s.random.IntN(len(choices))])
				}
			}
			changes = append(changes, drawn)
		}
	}

	for _, change := range changes {
		tries = append(tries, base.and(change))
	}
	return tries, complete
}

// fewest takes back each change of a base that is not needed.
func fewest(set, base switches, holds func(switches) bool) switches {
	for _, name := range set.names() {
		fewer := set.and(nil)
		delete(fewer, name)
		if given, ok := base[name]; ok {
			fewer[name] = given
		}
		if holds(fewer) {
			set = fewer
		}
	}
	return set
}

// repair gives values the forms that make the policies of both sides valid, while holds stays true.
func (s *solver) repair(units [2]*unit, set switches, holds func(switches) bool) (_ switches, valid bool) {
	for s.faults(units, set) > 0 {
		better := s.improve(units, set, holds)
		if better == nil {
			return set, false
		}
		set = better
	}
	return set, true
}

// improve changes one value so that there are fewer faults, or returns nil.
func (s *solver) improve(units [2]*unit, set switches, holds func(switches) bool) switches {
	for _, v := range s.suspects(units, set) {
		best := set
		for _, form := range slices.Concat(formsLike(v.current), v.choices) {
			if s.isSpent() || s.faults(units, best) == 0 {
				break
			}
			if try := set.with(v.path, form); s.faults(units, try) < s.faults(units, best) && holds(try) {
				best = try
			}
		}
		if s.faults(units, best) < s.faults(units, set) {
			return best
		}
	}
	return nil
}

// suspects returns the empty values that a faulty template prints or fails on, the made-up ones first.
func (s *solver) suspects(units [2]*unit, set switches) []variable {
	var madeUp, empty []variable
	for _, u := range units {
		r := s.run(u, set)
		if r.faults() == 0 {
			continue
		}

		// A chart may print a name only in the branches that it does not refuse by fail.
		needsBranch := slices.ContainsFunc(r.policies, Policy.lacksName)
		printing := slices.DeleteFunc(slices.Clone(u.pieces), func(p *piece) bool {
			isSuspect := p.kind == action || r.hasFailed(p) || p.isLoop() || (needsBranch && p.kind == condition)
			return !r.ran(p) || !isSuspect
		})
		variables, _ := u.variablesOf(printing...)
		for _, v := range s.free(variables) {
			_, isSet := set[strings.Join(v.path, ".")]
			switch isTrue, _ := template.IsTrue(v.current); {
			case isTrue:
			case isSet:
				madeUp = append(madeUp, v)
			default:
				empty = append(empty, v)
			}
		}
	}
	return append(madeUp, empty...)
}
