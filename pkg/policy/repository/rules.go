package repository

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"syscall"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/util/atomicfile"
)

// FileName is the rule table's name inside Config.StateDir.
const FileName = "rules.json"

const rulesVersion = 1

// maxRules is how many unused numbers keep the name of their rule. The oldest names are
// forgotten first, but their numbers are never used again.
const maxRules = 1 << 14

// ruleTable gives every rule a number. A rule keeps its number while its policy, its
// place in the policy, its file, its line and its log value stay the same.
type ruleTable struct {
	path string // empty: the table is not stored

	mu     sync.Mutex
	next   types.RuleID
	byText map[string]types.RuleID
	refs   map[types.RuleID]types.RuleRef
	full   int  // number of rules above which the table is pruned
	dirty  bool // the file lacks some numbers
}

// rulesFile is the form of rules.json.
type rulesFile struct {
	Version int          `json:"version"`
	Next    types.RuleID `json:"next"`
	Rules   []savedRule  `json:"rules"`
	// StandIns are the rules with a Service. Among the others, 0.5.0 would take them for duplicates, and the file for damaged.
	StandIns []savedRule `json:"standIns,omitempty"`
}

type savedRule struct {
	ID  types.RuleID  `json:"id"`
	Ref types.RuleRef `json:"ref"`
}

// openRules reads the table of earlier processes. If it is missing or damaged, new
// numbers begin above the greatest number in the kernel and in the remains of the file,
// because a number in the kernel must never get a second meaning. The names of the former
// numbers are then lost.
func openRules(dir string, greatest func() types.RuleID) (*ruleTable, *atomicfile.Damage) {
	t := newRuleTable()
	if dir == "" {
		return t, nil
	}
	path := filepath.Join(dir, FileName)
	found := false
	var text []byte
	damage := atomicfile.Load(path, func(data []byte) error {
		text = data
		if err := t.read(data); err != nil {
			t = newRuleTable() // the damaged file was partly read
			return err
		}
		found = true
		return nil
	})
	t.path = path
	if !found && greatest != nil {
		t.next = max(t.next, greatest()+1)
	}
	for _, m := range numbersInDamage.FindAllSubmatch(text, -1) {
		n, err := strconv.ParseUint(string(m[1]), 10, 32)
		if err == nil && damage != nil && n < math.MaxUint32/2 {
			t.next = max(t.next, types.RuleID(n)+1)
		}
	}
	return t, damage
}

// numbersInDamage are the numbers that a damaged file still shows.
var numbersInDamage = regexp.MustCompile(`"(?:id|next)"\s*:\s*(\d{1,10})`)

func newRuleTable() *ruleTable {
	return &ruleTable{next: 1, full: 2 * maxRules, byText: map[string]types.RuleID{}, refs: map[types.RuleID]types.RuleRef{}}
}

func (t *ruleTable) read(text []byte) error {
	var f rulesFile
	if err := json.Unmarshal(text, &f); err != nil {
		return err
	}
	if f.Version == 0 && atomicfile.Unversioned(text, "rules") {
		f.Version = 1
	}
	if f.Version != rulesVersion {
		return fmt.Errorf("the file has version %d, but this agent supports only %d; start the release that wrote it", f.Version, rulesVersion)
	}
	if t.next = max(f.Next, 1); t.next == math.MaxUint32 {
		return fmt.Errorf("all %d numbers are in use", t.next)
	}
	for _, r := range slices.Concat(f.Rules, f.StandIns) {
		key := ruleText(r.Ref)
		if _, twice := t.refs[r.ID]; twice || r.ID == 0 || t.byText[key] != 0 {
			return fmt.Errorf("number %d is invalid: it is 0, or the number or its rule occurs twice", r.ID)
		}
		if r.ID == math.MaxUint32 {
			return fmt.Errorf("number %d is the greatest possible one, so there are none for new rules", r.ID)
		}
		t.byText[key], t.refs[r.ID] = r.ID, r.Ref
		t.next = max(t.next, r.ID+1)
	}
	return nil
}

// ruleText returns a text that identifies a rule. It includes the log value, so that an
// event shows the value that was in force at its time.
func ruleText(r types.RuleRef) string {
	text := fmt.Sprintf("%d %d %s", r.Kind, r.Line, r)
	if r.Log != "" {
		text += fmt.Sprintf(" %q", r.Log)
	}
	return text
}

// number returns the rule's number, a new one for a rule not seen before.
func (t *ruleTable) number(r types.RuleRef) types.RuleID {
	key := ruleText(r)
	t.mu.Lock()
	defer t.mu.Unlock()
	if id, ok := t.byText[key]; ok {
		return id
	}
	id := t.next
	t.next++
	t.byText[key], t.refs[id], t.dirty = id, r, true
	return id
}

// ref returns the rule that a number stands for.
func (t *ruleTable) ref(id types.RuleID) (types.RuleRef, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r, ok := t.refs[id]
	return r, ok
}

// crowded reports whether it is time to prune.
func (t *ruleTable) crowded() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.refs) > t.full
}

// prune forgets old rules. It keeps those in use and the newest of the others.
func (t *ruleTable) prune(used map[types.RuleID]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var idle []types.RuleID
	for id := range t.refs {
		if !used[id] {
			idle = append(idle, id)
		}
	}
	slices.Sort(idle)
	for _, id := range idle[:max(0, len(idle)-maxRules)] {
		delete(t.byText, ruleText(t.refs[id]))
		delete(t.refs, id)
	}
	t.full = len(t.refs) + maxRules
}

// flush writes the table if it has new numbers. It is called before anything outside the
// process gets them.
func (t *ruleTable) flush() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.dirty || t.path == "" {
		return nil
	}
	f := rulesFile{Version: rulesVersion, Next: t.next, Rules: make([]savedRule, 0, len(t.refs))}
	for _, id := range slices.Sorted(maps.Keys(t.refs)) {
		if ref := t.refs[id]; ref.Service == "" {
			f.Rules = append(f.Rules, savedRule{id, ref})
		} else {
			f.StandIns = append(f.StandIns, savedRule{id, ref})
		}
	}
	text, err := json.Marshal(f)
	if err == nil {
		err = atomicfile.WriteSync(t.path, text, 0o600)
	}
	if errors.Is(err, syscall.ENOSPC) && discard(t.path) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("storing rule numbers: %w; free space on the disk of the state directory; the agent tries again", err)
	}
	t.dirty = false
	return nil
}

// discard removes a table that cannot be written, and reports whether it is gone. The next agent
// then takes the numbers in use from the kernel, so a full disk need not hold a policy back.
func discard(path string) bool {
	err := os.Remove(path)
	return err == nil || errors.Is(err, os.ErrNotExist)
}

// Rule returns the rule that a number stands for, also one that is no longer in force.
func (r *Repository) Rule(id types.RuleID) (types.RuleRef, bool) { return r.rules.ref(id) }
