package cmd

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/util/spell"
)

// policyStatus is the answer of "policy status".
type policyStatus struct {
	Policies int             `json:"policies"`
	Revision uint64          `json:"revision"`
	Realized uint64          `json:"realized"`
	Problems []policyProblem `json:"problems"`
}

// policyProblem is a source, a file or a Kubernetes object that is not in force as it is written.
type policyProblem struct {
	Place  string          `json:"place"`
	State  gen.SourceState `json:"state"`
	Effect string          `json:"effect"`
	Text   string          `json:"text,omitempty"`
}

func (a *app) policyStatusCommand() *cobra.Command {
	return &cobra.Command{Use: "status", Short: "show whether this node enforces all policies as they are written",
		Long: "The command lists each Kubernetes object, file or source that the agent refuses or cannot read, " +
			"with the reason and the version in force. The exit code is 1 if there is one, " +
			"or if an endpoint does not have the newest policies yet.",
		Example: "  weir policy status\n  weir policy status --live   # all nodes (needs a cluster)",
		Args:    exactArgs(0), RunE: func(c *cobra.Command, _ []string) error {
			sources, err := a.agent().Sources(c.Context())
			if err != nil {
				return err
			}
			list, err := a.agent().Policies(c.Context())
			if err != nil {
				return err
			}
			revision, err := a.agent().PolicyRevision(c.Context())
			if err != nil {
				return err
			}
			s := policyStatus{len(list.Policies), list.Revision, revision.Realized, policyProblems(sources)}
			err = a.show(s, func() error { _, err := fmt.Fprintln(a.out, s); return err })
			if err == nil && (len(s.Problems) > 0 || s.Realized < s.Revision) {
				return errNo
			}
			return err
		}}
}

func policyProblems(list gen.SourceList) []policyProblem {
	const outOfDate = "its objects may be out of date"
	out := []policyProblem{}
	for _, s := range list.Sources {
		if s.State != gen.SourceGood && s.Text != "" {
			out = append(out, policyProblem{or(s.Path), s.State, outOfDate, s.Text})
		}
		for _, f := range s.Files {
			effect := "no version is in force"
			switch {
			case f.State == gen.SourceGood || f.State == gen.SourceHeld && s.Text != "":
				continue
			case f.State == gen.SourceLost:
				effect = "its last good version cannot be read"
			case len(f.Keeps) > 0:
				effect = "still in force: " + strings.Join(f.Keeps, ", ")
			case !f.LastGood.IsZero():
				effect = "the version of " + moment(f.LastGood) + " is in force"
			case f.State == gen.SourceNever && f.Sha256 != "":
				effect = "it is enforced in part"
			case f.State == gen.SourceHeld: // a kind of the API server
				effect = outOfDate
			case f.State == gen.SourceBroken:
				effect = "an earlier version is in force"
			}
			out = append(out, policyProblem{f.Path, f.State, effect, f.Text})
		}
	}
	return out
}

func (s policyStatus) String() string {
	var b strings.Builder
	for _, p := range s.Problems {
		fmt.Fprintf(&b, "%s: %s\n", p.Place, p.Effect)
		for line := range strings.Lines(p.Text) {
			fmt.Fprintf(&b, "  %s\n", strings.TrimSpace(line))
		}
	}
	fmt.Fprintf(&b, "%s in force, %s", spell.Count(s.Policies, "policy"), spell.Count(len(s.Problems), "problem"))
	if s.Realized < s.Revision {
		fmt.Fprintf(&b, "; some endpoints have revision %d instead of %d, see: weir status", s.Realized, s.Revision)
	}
	return b.String()
}
