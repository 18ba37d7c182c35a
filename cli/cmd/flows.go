package cmd

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1/gen"
)

func (a *app) flows() *cobra.Command {
	var p gen.GetFlowStatsParams
	var since time.Time
	stats := &cobra.Command{Use: "stats", Short: "show who talks most, and who is denied", Args: exactArgs(0),
		Long:    "Sums up the flows in the agent's buffer by workload and port. Bytes are known only for connections that have ended.",
		Example: "  weir flows stats --since 5m",
		RunE: func(c *cobra.Command, _ []string) error {
			p.Since = given(since)
			s, err := a.agent().FlowStats(c.Context(), p)
			if err != nil {
				return err
			}
			return a.show(s, func() error { return a.printFlowStats(s) })
		}}
	stats.Flags().IntVar(&p.Top, "top", 10, "length of the lists")
	stats.Flags().Func("since", "only flows since `TIME`: an age such as 5m, or a time in RFC 3339", setTime(&since))
	return group("flows", "list open denials, sum up recent flows, and show the history of the last weeks", stats, a.flowsHistory(), a.flowsDenied())
}

func (a *app) printFlowStats(s gen.FlowStats) error {
	fmt.Fprintf(a.out, "The buffer holds %d of at most %d flows; the agent has seen %d.\n", s.Held, s.Size, s.Seen)
	if s.Oldest.IsZero() {
		return nil
	}
	fmt.Fprintf(a.out, "Since %s: %.1f flows a second, %d lost.\n\n", s.Oldest.Local().Format(time.Stamp), s.Rate, s.Lost)
	var talkers, denied [][]string
	for _, p := range s.Talkers {
		talkers = append(talkers, []string{fmt.Sprint(p.Count), p.From, printable(p.To), p.Port, fmt.Sprint(p.Bytes)})
	}
	for _, p := range s.Denied {
		denied = append(denied, []string{fmt.Sprint(p.Count), p.From, printable(p.To), p.Port, p.Last.Local().Format(time.TimeOnly), p.Why})
	}
	if err := a.rows("CONNECTIONS FROM TO PORT BYTES", talkers); err != nil || len(denied) == 0 {
		return err
	}
	fmt.Fprintln(a.out)
	return a.rows("DENIED FROM TO PORT LAST WHY", denied)
}
