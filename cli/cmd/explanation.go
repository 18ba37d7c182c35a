package cmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/whytext"
)

// explanationHelp describes the output of "weir policy explain".
const explanationHelp = "The answer is in sentences. -o table has a line for each rule, and -o json has everything. The exit code is 1 if the " +
	"connection is denied, or the verdict is \"unknown\"."

// manyHelp describes the ends that stand for many ends.
const manyHelp = "Either end may also be an outside host, a CIDR, or \"world\" (all addresses outside the cluster). The server may be a Service " +
	"(svc:NAMESPACE/NAME:PORT; without a port, all its ports) or an Ingress (ing:NAMESPACE/NAME). You then get the answer for each " +
	"backend and each part of the address space. If these differ, the verdict is \"mixed\" and the exit code is 1."

// requestFlags adds the flags that ask about one request on a connection.
func requestFlags(r *client.Request, c *cobra.Command) *cobra.Command {
	defer groupFlags(c.Flags(), "Request flags")()
	c.Flags().StringVar(&r.HTTP, "http", "", "judge an HTTP request, such as 'GET /path'")
	c.Flags().StringVar(&r.Host, "host", "", "host of the HTTP request")
	c.Flags().StringArrayVar(&r.Headers, "header", nil, "header of the HTTP request, as 'Name: value'; may be repeated")
	c.Flags().StringVar(&r.DNS, "dns", "", "judge a DNS query for this name")
	c.Flags().StringVar(&r.ServerName, "server-name", "", "judge a TLS connection that asks for this name; - for none")
	c.Flags().BoolVar(&r.ECH, "ech", false, "the ClientHello of the TLS connection is encrypted")
	return c
}

// showExplanations prints explanations, of an agent or of a folder, and turns a
// denial, also of a single part, into the answer no.
func (a *app) showExplanations(c *cobra.Command, es ...gen.Explanation) error {
	var err error
	switch {
	case a.format == "json" && len(es) == 1:
		err = a.printJSON(es[0])
	case a.format == "json":
		err = a.printJSON(es)
	case c.Flags().Changed("output") && len(es[0].Parts) > 0:
		var lines [][]string
		for _, part := range es[0].Parts {
			for _, connection := range part.Connections {
				for _, row := range explanationRows(part) {
					if connection == part.Connections[0] || row[1] == "decides" { // the other rows hold only for the first
						lines = append(lines, append([]string{connection}, row...))
					}
				}
			}
		}
		err = a.rows("CONNECTION DIRECTION ROLE SAYS RULE PLACE WHY", lines)
	case c.Flags().Changed("output"):
		var lines [][]string
		for _, e := range es {
			lines = append(lines, explanationRows(e)...)
		}
		err = a.rows("DIRECTION ROLE SAYS RULE PLACE WHY", lines)
	default:
		err = a.print(joinTexts(es))
	}
	for _, e := range es {
		if err == nil && e.Verdict != gen.VerdictAllow {
			return errNo
		}
	}
	return err
}

// wording returns that for the standard output.
func (a *app) wording() whytext.Wording {
	if a.width > 0 {
		return whytext.Terminal
	}
	return whytext.Pipe
}

// shownWording returns the wording in which showExplanations needs the texts.
func (a *app) shownWording() whytext.Wording {
	if a.format == "json" {
		return whytext.JSON
	}
	return a.wording()
}

// joinTexts returns the texts of explanations, one after the other.
func joinTexts(es []gen.Explanation) (text string) {
	for _, e := range es {
		text += e.Text
	}
	return text
}

// failureText prints why an expectation is not met, without a line break at its end.
func (a *app) failureText(problem string, r target.Result) string {
	return strings.TrimRight(problem+"\n"+joinTexts(explanations(r, a.wording())), "\n")
}

// explanationRows lists, for each direction, the rule that decided, the rules that
// lost, the policies that isolate the pod, and the changes that would reverse the
// verdict.
func explanationRows(e gen.Explanation) [][]string {
	var lines [][]string
	for _, d := range []struct {
		name string
		v    *gen.DirectionVerdict
	}{{"egress", e.Egress}, {"ingress", e.Ingress}} {
		if d.v == nil {
			lines = append(lines, []string{d.name, "not-judged", "-", "-", "-", "-"})
			continue
		}
		rule := func(role string, r gen.Rule, why string) {
			name, where := ruleName(r)
			lines = append(lines, []string{d.name, role, or(string(r.Says)), name, where, or(why)})
		}
		decider := d.v.Rule
		if d.v.Refusal != "" {
			decider.Says = gen.SaysDeny
		}
		rule("decides", decider, d.v.Refusal)
		for _, r := range d.v.Requests {
			r.Rule.Says = gen.SaysAllow
			rule("proxy", r.Rule, r.Text)
		}
		for _, l := range d.v.Losers {
			role := "lost"
			if l.Says == gen.SaysPass {
				role = "pass"
			}
			rule(role, l, l.Why)
		}
		for _, p := range d.v.Isolating {
			lines = append(lines, []string{d.name, "isolates", "-", policyName(p), place(p), "-"})
		}
		for _, ch := range d.v.Changes {
			role := "change"
			if !ch.Alone {
				role = "part-change"
			}
			lines = append(lines, []string{d.name, role, "-", "-", "-", ch.Text})
		}
	}
	return lines
}

// ruleName is a rule without its place, and the place.
func ruleName(r gen.Rule) (name, where string) {
	if r.Kind != gen.RulePolicy || r.Index == nil {
		return string(r.Kind), "-"
	}
	where = place(r.Policy)
	if r.Policy.File != "" && r.Line != 0 {
		where = fmt.Sprintf("%s:%d", r.Policy.File, r.Line)
	}
	return fmt.Sprintf("%s %s[%d]", policyName(r.Policy), r.Section, *r.Index), where
}

func policyName(p gen.PolicyRef) string {
	if p.Namespace == "" {
		return p.Kind + " " + p.Name
	}
	return p.Kind + " " + p.Namespace + "/" + p.Name
}
