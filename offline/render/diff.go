package render

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/util/spell"
)

// section is a kind of change.
type section struct {
	title string
	items []item
}

// item is one change: a sentence, and lines that name its causes.
type item struct {
	text    string
	details []string
	causes  []string // the rules and policies that it names
	hint    string   // a flag to try; it stands before the details

	// Only for a style with fields.
	change    *simulate.Change
	uncertain []string
}

func (it item) linesBelow(hints bool) []string {
	if !hints || it.hint == "" {
		return it.details
	}
	return append([]string{it.hint}, it.details...)
}

// style says how to write names and lists.
type style struct {
	quote func(string) string
	most  int  // names of a list
	plain bool // for people only: verdicts and made-up pods are put into words

	fields bool // the caller lays out the causes, so the details lack them
}

var (
	textStyle     = style{quote: printable, most: 20}
	lineStyle     = style{quote: printable, most: 5, plain: true}
	markdownStyle = style{quote: func(s string) string { return code(clip(s, 240)) }, most: 3, plain: true}
)

func clip(s string, most int) string {
	if len(s) <= most {
		return s
	}
	return strings.ToValidUTF8(s[:most], "") + "..."
}

// list prints names; more is the number of further ones that the caller has left out.
func (s style) list(names []string, more int) string {
	if len(names) == 0 {
		return "none"
	}
	shown := min(len(names), s.most)
	text := strings.Join(mapped(names[:shown], s.quote), ", ")
	if more += len(names) - shown; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// sections returns the sections that have items, the most dangerous first.
func (s style) sections(d simulate.Difference) []section {
	if quote := s.quote; s.plain {
		s.quote = func(name string) string { return quote(cmp.Or(d.MadeUp[name], name)) }
	}

	var incomplete, unjudged, idle, routes, edits []item
	for _, e := range d.Edits {
		edits = append(edits, item{text: fmt.Sprintf("%s: %s removed, %s added", s.quote(e.Policy), s.list(e.Removed, 0), s.list(e.Added, 0))})
	}
	if d.NotAsked > 0 {
		incomplete = []item{{text: spell.Count(d.NotAsked, "pair") + " inside the cluster without verdicts, because too many differ; ask for less with --pod or --to"}}
	}
	for _, u := range d.Unmatched {
		if u.NoEffect {
			idle = append(idle, item{text: s.quote(u.Policy) + " " + s.quote(u.Reason)})
			continue
		}
		if u.Reason != "" {
			unjudged = append(unjudged, item{text: s.quote(u.Policy) + " " + s.quote(u.Reason) + ": " + effect(u.MayOpen)})
			continue
		}
		incomplete = append(incomplete, item{text: s.quote(u.Policy) + " changes for pods that are not in the input: " + effect(u.MayOpen),
			hint: "to see the verdicts, add such pods with --context NAME=DIR, where DIR has their manifests", causes: []string{u.Policy}})
	}
	for _, r := range d.Routes {
		it := item{text: fmt.Sprintf("backends of %s: %s removed, %s added", s.quote(r.Name), s.list(without(r.Old, r.New), 0), s.list(without(r.New, r.Old), 0))}
		if r.Problem != "" {
			it.details = []string{"now " + s.quote(r.Problem)}
		}
		routes = append(routes, it)
	}
	all := []section{
		{"Newly allowed from outside", s.changes(d, simulate.OpenedFromOutside)},
		{"No longer isolated", s.isolations(d, false)},
		{"Newly allowed to outside", s.changes(d, simulate.OpenedToOutside)},
		{"Changed egress gateways", s.gateways(d)},
		{"Without verdicts", incomplete},
		{"Not judged", unjudged},
		{"Newly allowed inside the cluster", s.changes(d, simulate.OpenedInside)},
		{"Uncertain", s.uncertain(d)},
		{"Newly denied", s.changes(d, simulate.Closed)},
		{"Changed requests or names", edits},
		{"Changed backends", routes},
		{"Newly isolated", s.isolations(d, true)},
		{"Without effect", idle},
		{"Added or removed", append(s.named("new", d.Came), s.named("gone, not compared", d.Gone)...)},
	}
	for _, u := range d.Uncertain {
		if it := itemNaming(all, u.ReportedAs); it != nil && s.fields {
			it.uncertain = append(it.uncertain, s.uncertainRules(u, "")...)
		} else if it != nil {
			it.details = append(it.details, s.uncertainRules(u, "also for pods that were not read: ")...)
		}
	}
	return slices.DeleteFunc(all, func(s section) bool { return len(s.items) == 0 })
}

// itemNaming returns the most dangerous change that a rule or a policy causes, or nil.
func itemNaming(sections []section, cause string) *item {
	for _, s := range sections {
		if i := slices.IndexFunc(s.items, func(it item) bool { return slices.Contains(it.causes, cause) }); i >= 0 {
			return &s.items[i]
		}
	}
	return nil
}

func effect(mayOpen bool) string {
	if mayOpen {
		return "it may allow more"
	}
	return "it can only deny more"
}

func (s style) gateways(d simulate.Difference) (out []item) {
	for _, g := range d.Gateways {
		if len(g.Pods) == 0 {
			out = append(out, item{text: s.quote(g.Policy) + " changes, but the pods of the input show no other gateway or address"})
			continue
		}
		out = append(out, item{
			text:    fmt.Sprintf("%s -> %s now %s", s.list(g.Pods, 0), s.list(g.To, 0), s.quote(g.New.WithPolicy())),
			details: []string{"before: " + s.quote(g.Old.WithPolicy())},
		})
	}
	return out
}

// uncertain leaves out the changes that stand below a certain one.
func (s style) uncertain(d simulate.Difference) (out []item) {
	for _, u := range d.Uncertain {
		if u.ReportedAs == "" {
			text := s.quote(u.Policy) + " has an uncertain effect on pods that were not read: " + effect(u.MayOpen)
			out = append(out, item{text: text, details: s.uncertainRules(u, "")})
		}
	}
	return out
}

func (s style) uncertainRules(u simulate.UncertainChange, prefix string) []string {
	if s.fields && len(u.InWords) > 0 {
		u.Rules = u.InWords
	}
	shown := min(len(u.Rules), s.most)
	lines := mapped(u.Rules[:shown], func(rule string) string { return prefix + s.quote(rule) })
	if shown < len(u.Rules) {
		lines = append(lines, fmt.Sprintf("and %d more", len(u.Rules)-shown))
	}
	return lines
}

func without(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(others, name) })
}

func (s style) named(what string, names []string) []item {
	if len(names) == 0 {
		return nil
	}
	return []item{{text: what + ": " + s.list(names, 0)}}
}

func (s style) changes(d simulate.Difference, risk simulate.Risk) (out []item) {
	for _, c := range d.Changes {
		if c.Risk != risk {
			continue
		}
		it := item{text: s.list(c.From, 0) + " -> " + s.list(c.To, 0)}
		if ports := c.Ports.String(); ports != "" {
			it.text += " " + s.quote(ports)
		}
		if c.Family != "" {
			it.text += " (" + c.Family + ")"
		}
		it.text += ": " + s.turn(c.Old.Verdict, c.New.Verdict)
		if s.fields {
			it.change = &c
		} else {
			it.details = append(s.causes("was", c.Old), s.causes("now", c.New)...)
		}
		it.causes = slices.Concat(c.Old.Rules, c.New.Rules)
		out = append(out, it)
	}
	return out
}

// turn says how a verdict changes. Scripts rely on the form "old becomes new", which misleads people for the rarer verdicts.
func (s style) turn(old, now string) string {
	words := map[string]string{
		"allow":               "allowed",
		"deny":                "denied",
		"partly allow":        "allowed to some backends",
		"limited":             "some requests are allowed",
		"more limited":        "fewer requests are allowed",
		"differently limited": "other requests are allowed",
	}

	switch {
	case !s.plain:
	case old == "no pod":
		return words[now] + " (new pod)"
	case old == "no backends":
		return words[now] + " (it had no backends)"
	case now == "no backends":
		return "it has no backends any more"
	case now == "limited" && old == "allow":
		return "only " + words[now] + " now"
	case strings.HasSuffix(now, "limited"):
		return words[now] + " now"
	case old == "limited":
		return "all requests are " + words[now] + " now"
	}
	return old + " becomes " + now
}

func (s style) causes(when string, o simulate.Outcome) []string {
	out := mapped(o.Rules, func(rule string) string { return fmt.Sprintf("%s %s by %s", when, o.Verdict, s.quote(rule)) })
	if o.MoreRules > 0 {
		out = append(out, fmt.Sprintf("%s %s by %s", when, o.Verdict, spell.Count(o.MoreRules, "more rule")))
	}
	return out
}

// isolations lists the pods that gain the protection of policies, or those that lose it.
func (s style) isolations(d simulate.Difference, isolated bool) (out []item) {
	verb, moved := "is no longer isolated by", "uses the network of its node now: no policy selects it any more, and other pods see it as its node"
	if isolated {
		verb, moved = "becomes isolated by", "no longer uses the network of its node: policies select it now"
	}
	for _, p := range d.Moved {
		if p.HostNetwork != isolated {
			out = append(out, item{text: fmt.Sprintf("%s %s; its verdicts are not compared", s.quote(p.Pod), moved)})
		}
	}
	var order []string
	pods, by := map[string][]string{}, map[string][]string{}
	for _, i := range d.Isolations {
		if i.Isolated != isolated {
			continue
		}
		text := fmt.Sprintf("%s %s %s", i.Direction, verb, s.list(i.By, 0))
		if pods[text] == nil {
			order = append(order, text)
		}
		pods[text], by[text] = append(pods[text], i.Pod), append(by[text], i.By...)
	}
	for _, text := range order {
		out = append(out, item{text: s.list(pods[text], 0) + " " + text, causes: by[text]})
	}
	return out
}

// DiffHeadline counts the changes in one line: "3 changes: 1 newly allowed from outside,
// 2 newly denied", or "nothing differs".
func DiffHeadline(d simulate.Difference) string {
	if len(d.Rewritten) > 0 {
		return "no verdict differs, although the rules of " + spell.Count(len(d.Rewritten), "policy") + " do"
	}
	sections := markdownStyle.sections(d)
	if len(sections) == 0 {
		return "nothing differs"
	}
	var parts []string
	total := 0
	for _, s := range sections {
		parts, total = append(parts, fmt.Sprintf("%d %s", len(s.items), strings.ToLower(s.title))), total+len(s.items)
	}
	return spell.Count(total, "change") + ": " + strings.Join(parts, ", ")
}

// DiffText writes every change with its rules, and ends with a summary in Markdown.
func DiffText(w io.Writer, d simulate.Difference) error {
	if err := DiffList(w, d, true); err != nil || d.Empty() {
		return err
	}
	return DiffFooter(w, d)
}

// DiffFooter writes what DiffText writes after the changes: an empty line, and the summary in Markdown.
func DiffFooter(w io.Writer, d simulate.Difference) error {
	b := bufio.NewWriter(w)
	b.WriteByte('\n')
	summary(b, d, 3)
	return b.Flush()
}

// DiffList is like DiffText, but leaves out the summary. Without hints, it also leaves out the lines that only suggest a flag.
func DiffList(w io.Writer, d simulate.Difference, hints bool) error {
	b := bufio.NewWriter(w)
	if d.Empty() {
		fmt.Fprintln(b, DiffHeadline(d))
		for _, name := range d.Rewritten {
			fmt.Fprintln(b, "   ", printable(name))
		}
		return b.Flush()
	}
	for _, s := range textStyle.sections(d) {
		for _, it := range s.items {
			fmt.Fprintln(b, it.text)
			for _, line := range it.linesBelow(hints) {
				fmt.Fprintln(b, "   ", line)
			}
		}
	}
	return b.Flush()
}

// DiffItem is one change of a difference, for a caller that lays it out.
type DiffItem struct {
	Text      string           // its first line
	Change    *simulate.Change // nil unless a verdict changes
	Details   []string         // without the rules of Change
	Uncertain []string         // what the same rules may do to pods that were not read
	Hint      string           // a flag to try
}

// DiffItems returns the changes in the order of DiffList. With inWords, rare verdicts and made-up pods are put into
// words. Without it, each Text is the line of DiffList.
func DiffItems(d simulate.Difference, inWords bool) (items []DiffItem) {
	s := textStyle
	s.plain, s.fields = inWords, true
	for _, section := range s.sections(d) {
		for _, it := range section.items {
			items = append(items, DiffItem{Text: it.text, Change: it.change, Details: it.details, Uncertain: it.uncertain, Hint: it.hint})
		}
	}
	return items
}

// DiffLines returns one line for each change, without its rules, in the words of a summary.
func DiffLines(d simulate.Difference) (lines []string) {
	for _, s := range lineStyle.sections(d) {
		for _, it := range s.items {
			lines = append(lines, it.text)
		}
	}
	return lines
}

// maxSection is a limit in bytes. GitHub refuses a comment of more than 65,536 characters.
const maxSection = 2500

// summary writes the first items of each section.
func summary(b *bufio.Writer, d simulate.Difference, most int) {
	fmt.Fprintf(b, "### Network policy: %s\n", DiffHeadline(d))
	for _, s := range markdownStyle.sections(d) {
		fmt.Fprintf(b, "\n**%s**\n\n", s.title)
		size := 0
		for i, it := range s.items {
			if size += len(it.text); i == most || size > maxSection {
				fmt.Fprintf(b, "- and %d more\n", len(s.items)-i)
				break
			}
			fmt.Fprintf(b, "- %s\n", it.text)
		}
	}
}

// DiffSummary writes the part of a pull request's comment that has a heading of level 3 and the first changes of each kind.
func DiffSummary(w io.Writer, d simulate.Difference) error {
	b := bufio.NewWriter(w)
	summary(b, d, 5)
	return b.Flush()
}
