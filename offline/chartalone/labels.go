package chartalone

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/source/objects"
)

// Keys for the properties of a pod that count like labels.
const (
	serviceAccountKey = "io.cilium.k8s.policy.serviceaccount"
	hostNetworkKey    = "hostNetwork"
	portKey           = "port" // of a container, which a policy may name
)

// Label is one of a pod or a namespace. Its Value is empty if a template computes it.
type Label struct{ Key, Value string }

func (l Label) String() string { return strings.TrimSuffix(l.Key+"="+l.Value, "=") }

// concernsOtherCharts reports whether a label that only one side gives can matter to their policies.
// A computed label means something else there, and a pod that gives up an interface evades nothing.
func (l Label) concernsOtherCharts(side int) bool {
	if l.evadesPolicies() {
		return side == after && l.Value != "false"
	}
	return l.Value != ""
}

// evadesPolicies reports whether the label gives a pod an interface that no policy covers.
func (l Label) evadesPolicies() bool {
	return l.Key == hostNetworkKey || slices.Contains(objects.NetworkAnnotations, l.Key)
}

// SelectedIn reports whether the text of policies names the label. A computed value is like any other.
func (l Label) SelectedIn(text string) bool {
	if l.evadesPolicies() {
		return text != ""
	}
	if !strings.Contains(text, l.Key) {
		return false
	}

	key := `(^|[\s"'{,:(]|labels\.)` + regexp.QuoteMeta(l.Key)
	value := `(` + regexp.QuoteMeta(l.Value) + `($|[\s"',}])|[^\s,]*` + regexp.QuoteMeta(placeholder) + `)`
	if l.Value == "" {
		value = ""
	}
	forms := []string{
		key + `["']?: *["']?` + value,
		`key"?: *["']?(\w+:)?` + regexp.QuoteMeta(l.Key) + `($|[\s"',}])`,  // matchExpressions
		key + `( *[=!]=|\)| +(in|not in|contains|starts with|ends with) )`, // a selector of Calico
	}
	return regexp.MustCompile(strings.Join(forms, "|")).MatchString(text)
}

// podLabel is a label that a line of a template may give.
type podLabel struct {
	Label
	owner   string   // the line that names its object
	piece   *piece   // of its line
	sources []*piece // they compute its value
}

// conditions returns the pieces that decide whether the label is given.
func (l podLabel) conditions() []*piece {
	var all []*piece
	for _, g := range l.piece.guards {
		all = append(all, g.condition)
	}
	return needsOf(all)
}

// signature is equal for a label that is computed in the same way, under conditions with the same text.
func (l podLabel) signature() string {
	var b strings.Builder
	b.WriteString(l.owner + "|" + l.String())

	conditions := l.conditions()
	for _, p := range conditions {
		b.WriteString("|" + strings.TrimSpace(p.text))
	}
	for _, p := range needsOf(l.sources) {
		if p.kind != condition || !slices.Contains(conditions, p) {
			fmt.Fprint(&b, "|", strings.TrimSpace(p.text), p.seen())
		}
	}
	return b.String()
}

// hasSameConditions reports whether the conditions of two labels see the same values.
func (l podLabel) hasSameConditions(other podLabel) bool {
	return slices.EqualFunc(l.conditions(), other.conditions(), func(a, b *piece) bool { return maps.Equal(a.seen(), b.seen()) })
}

var labelPair = regexp.MustCompile(`["']?([A-Za-z][\w./-]*)["']?: +["']?((?:[\w.-]|\{\{\}\})+)`)

// labelsIn returns the labels that a line gives to a pod or a namespace.
func labelsIn(l *line, path string, kinds []string) (found []podLabel) {
	if len(l.pieces) == 0 {
		return nil
	}
	if strings.Contains(path, "ontainers.ports") && !strings.HasSuffix(path, ".ports") {
		return []podLabel{{Label: Label{Key: portKey}, piece: l.pieces[len(l.pieces)-1], sources: l.pieces}}
	}
	keyOf := labelKeys(l, path, kinds)
	if keyOf == nil {
		return networksIn(l, path)
	}

	last := l.pieces[len(l.pieces)-1]
	add := func(label Label, sources []*piece) {
		found = append(found, podLabel{Label: label, piece: last, sources: sources})
	}

	pairs := labelPair.FindAllStringSubmatch(l.text, -1)
	for _, m := range pairs {
		if strings.Contains(m[2], placeholder) {
			add(Label{Key: keyOf(m[1])}, l.pieces)
		} else {
			add(Label{keyOf(m[1]), m[2]}, nil)
		}
	}

	// Other labels come from the values, as with toYaml or range.
	if len(pairs) == 0 || strings.Contains(l.text, "labels") {
		for _, label := range labelsRead(l) {
			add(label, nil)
		}
		for _, p := range needsOf(l.pieces) {
			if m := labelPair.FindStringSubmatch(p.text); m != nil && p.kind == literal && !p.printed {
				add(Label{m[1], m[2]}, nil)
			}
		}
	}
	return found
}

// networksIn returns the annotations by which a line asks for a network of Multus. They count like labels.
func networksIn(l *line, path string) (found []podLabel) {
	whole := path + "." + l.text
	if !strings.Contains(whole, "annotations") {
		return nil
	}

	read := labelsRead(l)
	for _, key := range objects.NetworkAnnotations {
		if strings.Contains(whole, key) || slices.ContainsFunc(read, func(label Label) bool { return label.Key == key }) {
			found = append(found, podLabel{Label: Label{Key: key}, piece: l.pieces[len(l.pieces)-1], sources: l.pieces})
		}
	}
	return found
}

// labelKeys returns nil for a line without labels, and else a function that turns its keys into those of labels.
func labelKeys(l *line, path string, kinds []string) func(string) string {
	isTop := slices.Contains(kinds, "Pod") || slices.Contains(kinds, "Namespace")
	whole := path + "." + strings.TrimSpace(l.text) // a line may hold nested tables
	inPod := isTop || strings.Contains(whole, "emplate")

	switch {
	case !inPod || strings.Contains(path, "volumeClaimTemplates"):
	case strings.HasSuffix(path, ".serviceAccountName"): // policies select it like a label
		return func(string) string { return serviceAccountKey }
	case strings.HasSuffix(path, "."+hostNetworkKey), strings.Contains(whole, "metadata") && strings.Contains(whole, "labels"),
		strings.HasSuffix(path, "emplate.metadata"):
		return func(key string) string { return key }
	}
	return nil
}

// labelsRead returns the scalars that the actions of a line read from the values, with their keys.
func labelsRead(l *line) (found []Label) {
	var add func(d datum)
	add = func(d datum) {
		switch d.content.(type) {
		case nil:
		case string, bool, float64, int, int64:
			found = append(found, Label{d.key, fmt.Sprint(d.content)})
		default:
			for _, key := range d.keys() {
				add(d.child(key))
			}
		}
	}

	for _, p := range needsOf(l.pieces) {
		for _, r := range p.reads {
			if r.depth == whole && p.kind == action && strings.HasPrefix(r.name, ".Values.") {
				add(r.datum)
			}
		}
	}
	return found
}

// tablesOf writes out the labels that a line of a policy may take from the values or from a definition.
func tablesOf(l *line) string {
	if !strings.Contains(l.text, placeholder) || labelPair.MatchString(l.text) {
		return ""
	}

	var b strings.Builder
	for _, label := range labelsRead(l) {
		fmt.Fprintf(&b, "%s: %s\n", label.Key, label.Value)
	}
	for _, p := range needsOf(l.pieces) {
		if p.kind == literal && !p.printed {
			b.WriteString(p.text + placeholder + "\n")
		}
	}
	return b.String()
}

// LabelChange is a label that a template gives on one side only, or in another way.
type LabelChange struct {
	Label
	File     string
	Line     int
	Selected bool // by a policy of its subchart or, if it concerns them, of the others

	ConcernsOtherCharts bool
	RenderedIn          *Release // whose variants show what it does to their own policies; nil: none
}

// labelEdit is a label that only one side of a template gives.
type labelEdit struct {
	podLabel
	unit    *unit
	side    int
	isShown bool // by a deployed rendering, on either side
}

// concerns reports whether the policies of a subchart may select the label.
func (l labelEdit) concerns(subchart, selectors string) bool {
	return (subchart == l.unit.member.path || l.concernsOtherCharts(l.side)) && l.SelectedIn(selectors)
}

func (l labelEdit) change(selectors map[string]string) LabelChange {
	change := LabelChange{Label: l.Label, File: l.unit.file, ConcernsOtherCharts: !l.isShown && l.concernsOtherCharts(l.side)}
	for subchart, text := range selectors {
		change.Selected = change.Selected || l.concerns(subchart, text)
	}
	if l.side == after && l.piece.in.file == l.unit.file {
		change.Line = l.piece.line()
	}
	return change
}

func labelEdits(units [2]*unit) (edits []labelEdit) {
	if (units[after] == nil && units[before].isDeployed()) || cmp.Or(units[:]...).chart.input.IsSecond {
		return nil
	}

	differing := differingLabels(units)
	isShown := func(l podLabel) bool {
		for side, labels := range differing {
			for _, other := range labels {
				if other.Label == l.Label && units[side].deployedResult().ran(other.piece) {
					return true
				}
			}
		}
		return false
	}

	for side, labels := range slices.Backward(differing[:]) {
		for _, l := range labels {
			edits = append(edits, labelEdit{podLabel: l, unit: units[side], side: side, isShown: isShown(l)})
		}
	}
	return edits
}

// differingLabels returns for each side those that the other lacks, or that the values give on only this one.
func differingLabels(units [2]*unit) (differing [2][]podLabel) {
	var sides [2]map[string]podLabel
	for side, u := range units {
		sides[side] = map[string]podLabel{}
		if u != nil {
			for _, l := range u.labels {
				sides[side][l.signature()] = l
			}
		}
	}

	for side, own := range sides {
		for _, signature := range slices.Sorted(maps.Keys(own)) {
			l := own[signature]
			twin, hasTwin := sides[1-side][signature]
			if hasTwin && l.hasSameConditions(twin) {
				continue
			}
			if !hasTwin || (units[side].unforced().ran(l.piece) && !units[1-side].unforced().ran(twin.piece)) {
				differing[side] = append(differing[side], l)
			}
		}
	}
	return differing
}
