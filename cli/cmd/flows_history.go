package cmd

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	flowv1 "github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/cli/internal/clusterflows"
	"github.com/weirnet/weir/internal/history"
	"github.com/weirnet/weir/internal/offline/traffic"
	"github.com/weirnet/weir/pkg/atomicfile"
	"github.com/weirnet/weir/pkg/hubble/transport"
	"github.com/weirnet/weir/pkg/spell"
)

const historyTimeout = 5 * time.Minute

// coverageFlag is --require-coverage.
type coverageFlag struct{ required bool }

func (f *coverageFlag) addCoverageFlag(c *cobra.Command) {
	c.Flags().BoolVar(&f.required, "require-coverage", false, "exit with code 2 if the history has a gap")
}

func (f *coverageFlag) checkCoverage(s history.Summary) error {
	if !f.required || len(s.Gaps) == 0 {
		return nil
	}
	return fmt.Errorf("the history has %s, such as: %s; ask for a shorter time, or leave out --require-coverage",
		spell.Count(len(s.Gaps), "gap"), s.Gaps[0])
}

func printCoverage(to io.Writer, s history.Summary) {
	_, _ = fmt.Fprintln(to, strings.Join(s.Lines(), "\n"))
}

// historyQuery asks the local agent, a relay or a cluster for its history.
type historyQuery struct {
	coverageFlag
	live      liveCluster
	server    flowServer
	since     time.Time
	namespace string
	cluster   bool // it was asked
}

func (q *historyQuery) flags(c *cobra.Command, namespaceHelp string) {
	c.Flags().Func("since", "read the history since `TIME`: an age such as 5m or 30d, or a time in RFC 3339", setTime(&q.since))
	c.Flags().StringVarP(&q.namespace, "namespace", "n", "", namespaceHelp)
	q.addCoverageFlag(c)
	q.live.agentFlags(c)
}

// ask returns the history with the connections that are open now.
func (q *historyQuery) ask(ctx context.Context, a *app) (_ *history.Record, err error) {
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()

	var source *transport.Client
	q.cluster, err = q.live.wanted()
	if q.cluster {
		source, err = q.live.flows(ctx)
	} else if err == nil {
		source, err = q.server.client(a.socket)
	}
	if err != nil {
		return nil, err
	}
	defer source.Close()

	request := &flowv1.GetHistoryRequest{Namespace: q.namespace, Open: true}
	if !q.since.IsZero() {
		request.Since = timestamppb.New(q.since)
	}

	record, err := source.History(ctx, request)
	switch {
	case err == nil:
		return record, nil
	case connect.CodeOf(err) == connect.CodeUnimplemented:
		old := history.Coverage{Node: source.Address, Problem: "this version keeps no history; upgrade it"}
		return &history.Record{Since: q.since, Until: time.Now(), Nodes: []history.Coverage{old}}, nil
	case !q.cluster && q.server.Address == "":
		if _, down := a.agent().Status(ctx); down != nil { // its error has the next step
			return nil, down
		}
	}
	return nil, clusterflows.WithAdvice(source, err)
}

func (a *app) flowsHistory() *cobra.Command {
	var q historyQuery
	var output string
	c := &cobra.Command{
		Use:   "history",
		Short: "show or save who talked to whom in the last weeks",
		Args:  exactArgs(0),
		Long: "Lists each kind of connection once, with the days on which it was seen, and says what the record covers. A saved file\n" +
			"serves policy suggest, policy unused, and the --replay of policy diff and policy ci. It has clients' addresses and paths.",
		Example: "  weir flows history -n shop --since 7d\n  weir flows history -o month.jsonl.gz",
		RunE: func(c *cobra.Command, _ []string) error {
			if !slices.Contains([]string{"table", "json", "-"}, output) && !strings.ContainsAny(output, "./") {
				return usageError{fmt.Sprintf("--output %q is not known; give table, json, or a file such as month.jsonl.gz", output)}
			}

			record, err := q.ask(c.Context(), a)
			if err != nil {
				return err
			}
			coverage := record.Summary(q.namespace)
			if err := q.checkCoverage(coverage); err != nil {
				return err
			}

			defer printCoverage(a.errOut, coverage)
			switch output {
			case "table":
				return a.printHistory(record)
			case "json", "-":
				return record.Write(a.out)
			}
			return saveHistory(record, output)
		},
	}

	c.Flags().StringVarP(&output, "output", "o", "table", "table; json or - for JSON lines; or a `FILE` for those, which is packed if it ends in .gz")
	q.server.addFlags(c.Flags())
	q.flags(c, "only connections with an end in this `NAMESPACE`")
	return c
}

func saveHistory(record *history.Record, path string) (err error) {
	var text bytes.Buffer
	if strings.HasSuffix(path, ".gz") {
		packer := gzip.NewWriter(&text)
		err = errors.Join(record.Write(packer), packer.Close())
	} else {
		err = record.Write(&text)
	}
	if err != nil {
		return err
	}

	return atomicfile.WriteSync(path, text.Bytes(), 0o600)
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
