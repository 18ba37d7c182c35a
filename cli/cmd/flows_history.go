package cmd

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/cli/recording"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/util/spell"
)

// coverageFlag is --require-coverage.
type coverageFlag struct{ required bool }

func (f *coverageFlag) addCoverageFlag(c *cobra.Command) {
	c.Flags().BoolVar(&f.required, "require-coverage", false, "exit with code 2 if the history has a gap")
}

func (f *coverageFlag) checkCoverage(s history.Summary) error {
	if !f.required || len(s.Gaps) == 0 {
		return nil
	}
	return fmt.Errorf("the history has %s, such as: %s; use a record or a --since without gaps, or leave out --require-coverage",
		spell.Count(len(s.Gaps), "gap"), s.Gaps[0])
}

func printCoverage(to stream, s history.Summary) { _ = to.print(s.ShortLines()...) }

// historyQuery holds the flags that ask the local agent, a relay or a cluster for its history.
type historyQuery struct {
	recording.Query
	coverageFlag
	live   liveCluster
	server flowServer
}

func (q *historyQuery) flags(c *cobra.Command, namespaceHelp string) {
	c.Flags().Func("since", "read the history since `TIME`: an age such as 5m or 30d, or a time in RFC 3339", setTime(&q.Since))
	c.Flags().StringVarP(&q.Namespace, "namespace", "n", "", namespaceHelp)
	q.addCoverageFlag(c)
	q.live.agentFlags(c)
}

// agents returns those that the flags choose.
func (q *historyQuery) agents(a *app) (recording.Agents, error) {
	wanted, err := q.live.wanted()
	if err != nil {
		return recording.Agents{}, err
	}
	if wanted {
		return recording.Agents{Cluster: q.live.cluster()}, nil
	}

	var agents recording.Agents
	if q.server.Address == "" {
		agents.Local = a.agent()
	}
	agents.Server, err = q.server.target(a.socket)
	return agents, err
}

func (a *app) flowsHistory() *cobra.Command {
	var q historyQuery
	var output string
	c := &cobra.Command{
		Use:   "history",
		Short: "show or save who talked to whom in the last weeks",
		Args:  exactArgs(0),
		Long: "Each kind of connection is listed once, with the days on which it was seen.\n\n" +
			"A saved file serves policy suggest, policy unused, and the --replay of policy diff and policy ci. It has clients' addresses and paths.",
		Example: "  weir flows history -n shop --since 7d\n  weir flows history -o month.jsonl.gz",
		RunE: func(c *cobra.Command, _ []string) error {
			if !slices.Contains([]string{"table", "json", "-"}, output) && !strings.ContainsAny(output, "./") {
				return usageError{fmt.Sprintf("--output %q is not known; give table, json, or a file such as month.jsonl.gz", output)}
			}

			agents, err := q.agents(a)
			if err != nil {
				return err
			}
			record, err := agents.CorrectedHistory(c.Context(), q.Query)
			if err != nil {
				return err
			}
			record.Namespace = q.Namespace
			coverage := record.Summary(q.Namespace)
			if err := q.checkCoverage(coverage); err != nil {
				return err
			}

			defer printCoverage(a.stderr(), coverage)
			switch output {
			case "table":
				return a.printHistory(record)
			case "json", "-":
				return record.Write(a.out)
			}
			return recording.Save(record, output)
		},
	}

	c.Flags().StringVarP(&output, "output", "o", "table", "table; json or - for JSON lines; or a `FILE` for those, which is packed if it ends in .gz")
	q.server.addFlags(c.Flags())
	q.flags(c, "only connections with an end in this `NAMESPACE`")
	return c
}

func (a *app) printHistory(record *history.Record) error {
	sums := map[[6]string]history.Row{}
	for _, r := range record.Rows() {
		c := traffic.Connection{Row: *r}
		from, to := c.Names()
		direction := "egress"
		if r.Ingress {
			direction = "ingress"
		}

		key := [6]string{printable(from), printable(to), c.Ports(), or(printable(c.RequestText())), direction, r.Outcome}
		sum := sums[key]
		sum.Merge(r)
		sums[key] = sum
	}

	var lines [][]string
	for key, sum := range sums {
		lines = append(lines, append(key[:], strconv.Itoa(sum.DaysSince(record.Since)), sum.Last.Local().Format(time.DateTime)))
	}
	slices.SortFunc(lines, slices.Compare)
	return a.rows("FROM TO PORT REQUEST AT OUTCOME DAYS LAST", lines)
}
