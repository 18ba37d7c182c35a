package whytext

import (
	"fmt"
	"slices"
	"strings"
)

// Verdicts.
const (
	Allow   = "allow"
	Deny    = "deny"
	Mixed   = "mixed"   // some connections are denied, and some are not
	Unknown = "unknown" // no end denies, but one was not judged
)

// Participle returns "allowed" for allow and "denied" for deny. Other verdicts, such as "limited", stay as they are.
func Participle(verdict string) string {
	return strings.NewReplacer(Allow, "allowed", Deny, "denied").Replace(verdict)
}

// DeniedForQuery is the reason of an HTTP request that would pass without its query, which flows leave out.
const DeniedForQuery = `no HTTP rule matches the path together with its query; end the rule's path with (\?.*)?`

// Overall returns the verdict of a whole from those of its parts, of which there is at least one.
func Overall(verdicts []string) string {
	switch {
	case slices.Min(verdicts) == slices.Max(verdicts):
		return verdicts[0]
	case slices.Contains(verdicts, Deny):
		return Mixed
	}
	return Unknown
}

// Connection is one answer.
type Connection struct {
	Name, Family string
	Deciders     string // equal for answers that have the same verdict for the same reasons
}

// Part is a set of connections with equal deciders.
type Part struct {
	First int      // index of its first connection
	Names []string // each with its family if the other family is in another part
}

// Group returns the parts in the order of their first connections.
func Group(all []Connection) []Part {
	var parts []Part
	partOf := map[string]int{}   // by deciders
	first := map[string]int{}    // the first connection with each name
	differs := map[string]bool{} // names whose families have different deciders
	for i, c := range all {
		if _, ok := partOf[c.Deciders]; !ok {
			partOf[c.Deciders] = len(parts)
			parts = append(parts, Part{First: i})
		}
		if j, ok := first[c.Name]; !ok {
			first[c.Name] = i
		} else if all[j].Deciders != c.Deciders {
			differs[c.Name] = true
		}
	}

	for i, c := range all {
		p := &parts[partOf[c.Deciders]]
		if differs[c.Name] {
			p.Names = append(p.Names, c.Name+" ("+c.Family+")")
		} else if first[c.Name] == i {
			p.Names = append(p.Names, c.Name)
		}
	}
	return parts
}

// Explained is a part with the explanation of its first connection.
type Explained struct {
	Verdict, Text string
	Names         []string
	Question      string // that Text answers
}

// For prints the answer as that of a part with these connections.
func (a Answer) For(names []string) Explained {
	return Explained{Verdict: a.Verdict, Text: a.String(), Names: names, Question: a.Question}
}

// maxListed is the number of connections of a part that Summary lists.
const maxListed = 10

// ShortList leaves out the middle of a long line that lists items with commas, such as the CIDRs of a blocklist.
func ShortList(line string) string {
	const longest, first = 300, 3

	items := strings.Split(line, ", ")
	if len(line) <= longest || len(items) <= 2*first {
		return line
	}
	return strings.Join(items[:first], ", ") + ", ..., " + items[len(items)-1] + " (-o json has the whole list)"
}

// Summary prints the question with the verdict of the whole, the connections of each part, and then the explanations.
// If one explanation answers the question in the same words, as for a DNS name, it prints only that.
func Summary(question, verdict string, parts []Explained, notes []string) string {
	if only := parts[0]; len(parts) == 1 && len(notes) == 0 && strings.HasPrefix(only.Question, question) {
		if len(only.Names) > 1 {
			only.Text += fmt.Sprintf("  the same rules decide all %d connections, which -o json lists\n", len(only.Names))
		}
		return only.Text
	}

	width := len(Allow)
	for _, p := range parts {
		width = max(width, len(p.Verdict))
	}

	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s\n", question, verdict)
	for _, p := range parts {
		for _, name := range p.Names[:min(len(p.Names), maxListed)] {
			fmt.Fprintf(&b, "  %-*s  %s\n", width, p.Verdict, ShortList(name))
		}
		if more := len(p.Names) - maxListed; more > 0 {
			fmt.Fprintf(&b, "  %-*s  and %d more, which -o json lists\n", width, p.Verdict, more)
		}
	}
	for _, n := range notes {
		fmt.Fprintf(&b, "  note: %s\n", n)
	}

	for _, p := range parts {
		b.WriteString("\n")
		if len(p.Names) > 1 || !strings.HasPrefix(p.Question, p.Names[0]) {
			b.WriteString("for example ")
		}
		b.WriteString(p.Text)
	}
	return b.String()
}
