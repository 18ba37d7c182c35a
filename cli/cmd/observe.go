package cmd

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/flow"
	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/util/wait"
)

// defaultLast is the number of flows that observe prints if nothing else is asked.
const defaultLast = 20

// flowQuery selects flows of an agent. Without last, first and since it selects the whole
// buffer, or with follow only new flows.
type flowQuery struct {
	allow, deny  []flow.Filter
	last, first  int
	since, until time.Time
	follow       bool
}

func (a *app) observe() *cobra.Command {
	var (
		q                 flowQuery
		conditions        flowConditions
		server            flowServer
		live              liveCluster
		all, printFilters bool
	)
	c := &cobra.Command{Use: "observe", Short: "print recent flows, and follow new ones", Args: exactArgs(0),
		Long: "By default, the command prints the last 20 matching flows of the agent's buffer. A flow is a verdict, a drop, " +
			"the end of a connection, an HTTP request or a DNS query. Changes of the agent appear only with --type agent. " +
			"If events were lost, a line says so.\n\n" +
			"A flow must match all the filter flags that you give. A repeated flag matches any of its values, " +
			"and --not excludes the flows that match the next flag. See https://weirnet.github.io/weir/flows/#filters\n\n" +
			"-o takes compact (the default), table, json or jsonpb (the JSON of Hubble). The exit code is 0 even if nothing matches.",
		Example: "  weir observe --last 5 --verdict deny\n  weir observe --since 1m --namespace shop --not --port 53 -o json\n" +
			"  weir observe --from-pod shop/frontend --to-port 8080 --protocol tcp\n  weir observe --live --follow -t drop   # all nodes (needs a cluster)",
		Annotations: map[string]string{moreFormats: "compact jsonpb"}}
	fl := c.Flags()
	fl.BoolVarP(&q.follow, "follow", "f", false, "print new flows until interrupted")
	fl.IntVar(&q.last, "last", 0, "print the newest `N` flows that match")
	fl.IntVar(&q.first, "first", 0, "print the oldest `N` flows that match")
	fl.BoolVar(&all, "all", false, "print the whole buffer")
	fl.Func("since", "only flows since `TIME`: an age such as 5m, or a time in RFC 3339", setTime(&q.since))
	fl.Func("until", "only flows until `TIME`: an age such as 5m, or a time in RFC 3339", setTime(&q.until))
	fl.BoolVar(&printFilters, "print-filters", false, "print the filters as JSON, for the API or an export, instead of flows")
	conditions.addFlags(fl)
	server.addFlags(fl)
	live.agentFlags(c)
	c.MarkFlagsMutuallyExclusive("last", "first", "all")
	c.RunE = func(c *cobra.Command, _ []string) (err error) {
		if q.allow, q.deny, err = conditions.filters(); err != nil {
			return err
		}
		switch {
		case printFilters:
			return a.printJSON(map[string]any{"allow": q.allow, "deny": q.deny})
		case !q.until.IsZero() && q.until.Before(q.since):
			return usageError{"--until is before --since; ages count back from now, as in --since 10m --until 5m"}
		case fl.Changed("last") || fl.Changed("first"):
			if q.last+q.first < 1 {
				return usageError{"--last and --first need a number from 1; --all prints the whole buffer"}
			}
		case !q.since.IsZero():
		case all:
			q.since = time.Unix(0, 0)
		case !q.follow:
			q.last = defaultLast
		}
		if !fl.Changed("output") {
			a.format = "compact"
		}
		unbatched, out := a.out, transport.NewBatchWriter(a.out)
		a.out = out
		defer func() { a.out, err = unbatched, cmp.Or(err, out.Flush()) }()
		var source *transport.Client
		wanted, err := live.wanted()
		switch {
		case err != nil:
		case wanted:
			source, err = live.flows(c.Context())
		case server.Address != "" || a.format == "jsonpb":
			source, err = server.client(a.socket)
		default:
			return a.readFlows(c.Context(), q, a.flowPrinter())
		}
		if err != nil {
			return err
		}
		defer source.Close()
		return a.observeServer(c.Context(), source, q)
	}
	return c
}

// setTime returns the parser of a flag that takes an age or a time.
func setTime(to *time.Time) func(string) error {
	return func(text string) (err error) {
		if days, err := strconv.ParseUint(strings.TrimSuffix(text, "d"), 10, 16); err == nil && strings.HasSuffix(text, "d") {
			text = fmt.Sprint(24*days, "h")
		}
		if age, err := time.ParseDuration(text); err == nil {
			*to = time.Now().Add(-age)
			return nil
		}
		if *to, err = time.Parse(time.RFC3339, text); err != nil {
			return usageError{"give an age such as 5m, or a time in RFC 3339"}
		}
		return nil
	}
}

// readFlows calls emit with the flows of a query. If it follows without an end, it waits for
// an agent that stops, and goes on with the buffer of the next one.
func (a *app) readFlows(ctx context.Context, q flowQuery, emit func(json []byte) error) error {
	agent := a.agent()
	allow, _ := json.Marshal(q.allow) // strings cannot fail
	deny, _ := json.Marshal(q.deny)
	p := gen.GetFlowsParams{
		Number: q.last + q.first, First: q.first > 0, Follow: q.follow,
		Since: given(q.since), Until: given(q.until), Allow: new(string(allow)), Deny: new(string(deny)),
	}
	endless := q.follow && q.first == 0 && q.until.IsZero()
	for waiting := false; ; {
		connected := false
		err := agent.Flows(ctx, p, func() { connected = true }, emit)
		switch {
		case err == nil && !q.follow:
			return ctx.Err() // an interrupted answer is incomplete
		case !endless || v1.CodeOf(err) != v1.CodeUnreachable || !connected && !waiting:
			return err
		case connected:
			fmt.Fprintf(a.errOut, "weir: %s the agent stopped, so flows may be missing; waiting for it to come back\n", time.Now().Format(time.TimeOnly))
			waiting, p.Number, p.Since = true, 0, new(time.Unix(0, 0))
		}
		if !wait.Sleep(ctx, reconnectPoll) {
			return nil
		}
	}
}

// collectFlows returns the flows of a query that does not follow.
func (a *app) collectFlows(ctx context.Context, q flowQuery) (events []gen.Event, err error) {
	err = a.readFlows(ctx, q, decodingFlows(func(e gen.Event) error { events = append(events, e); return nil }))
	return events, err
}
