package chartalone

import (
	"fmt"
	"slices"
	"strings"
)

// The sides of a change.
const (
	before = 0
	after  = 1
)

// edit is a piece that only one side has, or that sees other values on each.
type edit struct {
	*piece
	side   int
	values []valueChange // empty if its text has changed
}

type valueChange struct{ name, old, now string }

// change is what differs between the two sides of a template.
type change struct {
	units   [2]*unit          // nil on a side that lacks it
	twins   map[*piece]*piece // equal pieces, and conditions that replace each other; in both directions
	edits   []edit
	covered []edit // those that a deployed rendering shows
}

func (u *unit) allPieces() []*piece {
	if u == nil {
		return nil
	}
	return u.pieces
}

func compare(old, now *unit) *change {
	c := &change{units: [2]*unit{old, now}, twins: map[*piece]*piece{}}
	a, b := old.allPieces(), now.allPieces()

	var i, j int
	for _, match := range append(commonPieces(a, b), [2]int{len(a), len(b)}) {
		c.addReplaced(a[i:match[0]], b[j:match[1]])
		i, j = match[0]+1, match[1]+1
		if match[0] < len(a) {
			c.addEqual(a[match[0]], b[match[1]])
		}
	}
	return c
}

func (c *change) addEqual(old, now *piece) {
	c.twins[old] = now
	c.twins[now] = old
	if values := changedValues(old, now); len(values) > 0 {
		c.edits = append(c.edits, edit{now, after, values})
	}
}

func (c *change) addReplaced(old, now []*piece) {
	var conditions [2][]*piece
	for side, pieces := range [][]*piece{old, now} {
		for _, p := range pieces {
			c.edits = append(c.edits, edit{piece: p, side: side})
			if p.kind == condition {
				conditions[side] = append(conditions[side], p)
			}
		}
	}

	for i := range min(len(conditions[before]), len(conditions[after])) {
		c.twins[conditions[before][i]] = conditions[after][i]
		c.twins[conditions[after][i]] = conditions[before][i]
	}
}

// seen returns what a piece sees of each datum.
func (p *piece) seen() map[string]string {
	all := map[string]string{}
	for _, depth := range []depth{truth, keys, whole} { // the deepest one counts
		for _, r := range p.reads {
			if r.depth == depth && r.name != "" {
				all[r.name] = r.String()
			}
		}
	}
	return all
}

func changedValues(old, now *piece) (changes []valueChange) {
	const missing = "nothing"
	was, is := old.seen(), now.seen()
	for _, r := range slices.Concat(now.reads, old.reads) {
		a, inOld := was[r.name]
		b, inNew := is[r.name]
		if a == b || slices.ContainsFunc(changes, func(v valueChange) bool { return v.name == r.name }) {
			continue
		}
		if !inOld {
			a = missing
		}
		if !inNew {
			b = missing
		}
		changes = append(changes, valueChange{r.name, a, b})
	}
	return changes
}

// commonPieces returns the positions of a longest common subsequence. If the middles are too long, they count as replaced.
func commonPieces(a, b []*piece) (matches [][2]int) {
	const maxCells = 4 << 20

	head := 0
	for head < min(len(a), len(b)) && a[head].text == b[head].text {
		matches = append(matches, [2]int{head, head})
		head++
	}
	tail := 0
	for head+tail < min(len(a), len(b)) && a[len(a)-1-tail].text == b[len(b)-1-tail].text {
		tail++
	}

	if x, y := a[head:len(a)-tail], b[head:len(b)-tail]; len(x)*len(y) <= maxCells {
		for _, m := range commonMiddle(x, y) {
			matches = append(matches, [2]int{head + m[0], head + m[1]})
		}
	}
	for k := tail; k > 0; k-- {
		matches = append(matches, [2]int{len(a) - k, len(b) - k})
	}
	return matches
}

func commonMiddle(a, b []*piece) (matches [][2]int) {
	length := make([][]int32, len(a)+1) // of the subsequence of a[i:] and b[j:]
	length[len(a)] = make([]int32, len(b)+1)
	for i := range slices.Backward(a) {
		length[i] = make([]int32, len(b)+1)
		for j := range slices.Backward(b) {
			if a[i].text == b[j].text {
				length[i][j] = length[i+1][j+1] + 1
			} else {
				length[i][j] = max(length[i+1][j], length[i][j+1])
			}
		}
	}

	for i, j := 0, 0; i < len(a) && j < len(b); {
		switch {
		case a[i].text == b[j].text:
			matches = append(matches, [2]int{i, j})
			i++
			j++
		case length[i+1][j] >= length[i][j+1]:
			i++
		default:
			j++
		}
	}
	return matches
}

// key names an edit in all releases of a chart.
func (e edit) key() string { return fmt.Sprint(e.side, e.in.file, e.offset, e.text, e.values) }

// isIncidental reports whether a piece only helps an edit elsewhere: it lies in a definition that has not changed, and
// prints no line of its own. Forcing its branches would turn up names and types that have nothing to do with the edit.
func (c *change) isIncidental(e edit, others [2]*Chart) bool {
	other := others[1-e.side]
	isUnchanged := e.in != c.units[e.side].definition && (other == nil || other.texts[other.parser.textOf(e.in.tree)])
	switch {
	case !isUnchanged:
		return false
	case e.kind == literal:
		return !e.printed
	case e.kind == action && e.printed && len(e.guards) > 0:
		return !strings.Contains(e.guards[len(e.guards)-1].condition.text, ".Values")
	}
	return true
}

// decides reports whether an edit is a condition that chooses among lines which both sides have.
// Any other one comes or goes with its lines.
func (c *change) decides(e edit) bool {
	if e.branch == nil {
		return false
	}
	return c.twins[e.piece] != nil || slices.ContainsFunc(c.units[e.side].pieces, func(p *piece) bool {
		return c.twins[p] != nil && p.kind != condition && slices.ContainsFunc(p.guards, func(g guard) bool { return g.condition == e.piece })
	})
}

// describe names a changed value. For other edits, the caller shows the difference of the text.
func (e edit) describe() string {
	if len(e.values) == 0 {
		return "the template has changed"
	}

	v := e.values[0]
	if file, ok := strings.CutPrefix(v.name, ".Files."); ok {
		return "the file " + file + " has changed"
	}
	return fmt.Sprintf("%s has changed (was %s, now %s)", v.name, clip(v.old), clip(v.now))
}

func clip(text string) string {
	const longest = 120
	if len(text) <= longest {
		return text
	}
	return strings.ToValidUTF8(text[:longest], "") + "..."
}
