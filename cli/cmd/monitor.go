package cmd

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/util/wait"
)

func (a *app) monitor() *cobra.Command {
	var f struct {
		types                                     []string
		verdict, direction, endpoint, addr, proto string
		identity                                  uint32
		port                                      uint16
	}
	c := &cobra.Command{Use: "monitor", Short: "print verdicts and drops as they happen",
		Example: "  weir monitor --verdict deny --endpoint pod-name:shop/api   # (until interrupted)",
		Long: "Each line is one packet, with the verdicts of both directions. The brackets after an address hold its pod, " +
			"its address range or its identity. With -o json, each line is one event.\n\n" +
			"The command runs until you interrupt it. If the agent stops, " +
			"the command says so on the standard error and waits until it is back. With --live, it exits with code 2 instead.", Args: exactArgs(0)}
	fl := c.Flags()
	defer groupFlags(fl, filterFlagGroup)()
	fl.StringSliceVar(&f.types, "type", nil, "only events of these types: drop, verdict, audit, lost")
	fl.StringVar(&f.verdict, "verdict", "", "only events with this verdict: allow or deny")
	fl.StringVar(&f.direction, "direction", "", "only events in this direction: ingress or egress")
	fl.StringVar(&f.endpoint, "endpoint", "", "only events of this endpoint: its number, or pod-name:NAMESPACE/NAME")
	fl.Uint32Var(&f.identity, "identity", 0, "only events with this identity on either side")
	fl.StringVar(&f.addr, "address", "", "only events with this address, or with an address in this CIDR")
	fl.Uint16Var(&f.port, "port", 0, "only events with this port on either side")
	fl.StringVar(&f.proto, "proto", "", "only events with this protocol, such as tcp")
	c.RunE = func(c *cobra.Command, _ []string) error {
		p := gen.GetMonitorParams{}
		for _, t := range f.types {
			if !gen.EventType(t).Valid() {
				return usageError{fmt.Sprintf("--type %q is not known; give drop, verdict, audit or lost", t)}
			}
			p.Type = append(p.Type, gen.EventType(t))
		}
		if f.verdict != "" {
			v := gen.Verdict(f.verdict)
			if !v.Valid() {
				return usageError{fmt.Sprintf("--verdict %q is not known; give allow or deny", f.verdict)}
			}
			p.Verdict = &v
		}
		if f.direction != "" {
			d := gen.Direction(f.direction)
			if !d.Valid() {
				return usageError{fmt.Sprintf("--direction %q is not known; give ingress or egress", f.direction)}
			}
			p.Direction = &d
		}
		p.Endpoint, p.IP, p.Proto = given(f.endpoint), given(f.addr), given(f.proto)
		p.Identity, p.Port = given(f.identity), given(f.port)
		return a.runMonitor(c, p)
	}
	return c
}

// given returns nil for the zero value: a filter that was not given.
func given[T comparable](v T) *T {
	var zero T
	if v == zero {
		return nil
	}
	return &v
}

// reconnectPoll is how often runMonitor tries to reach an agent that stopped.
const reconnectPoll = 500 * time.Millisecond

// runMonitor prints events until the person ends it. If the agent stops after the first
// connection, runMonitor waits for it.
func (a *app) runMonitor(c *cobra.Command, p gen.GetMonitorParams) error {
	ctx, agent := c.Context(), a.agent()
	emit, end := a.eventPrinter()
	followed, away := false, false
	for {
		err := agent.Monitor(ctx, p, func() {
			if away {
				fmt.Fprintf(a.errOut, "weir: %s the agent is back; events from the time without it are missing\n", time.Now().Format(time.TimeOnly))
			}
			followed, away = true, false
		}, emit)
		if failed := end(); err == nil {
			err = failed
		}
		switch {
		case ctx.Err() != nil:
			return nil // the person ended it
		case !followed || v1.CodeOf(err) != v1.CodeUnreachable:
			return err
		case a.remote != nil: // the exec has ended with the agent
			return fmt.Errorf("the connection to the agent of %s has ended; run the command again, or use weir observe --live --follow, which waits for it", a.remote.node)
		case !away:
			away = true
			fmt.Fprintf(a.errOut, "weir: %s the agent stopped; waiting for it to come back (Ctrl-C ends this command)\n", time.Now().Format(time.TimeOnly))
		}
		if !wait.Sleep(ctx, reconnectPoll) {
			return nil
		}
	}
}

// eventPrinter returns a function that prints an event, and one to call after the last.
func (a *app) eventPrinter() (emit func(gen.Event) error, end func() error) {
	if a.format == "json" {
		enc := json.NewEncoder(a.out)
		enc.SetEscapeHTML(false)
		return func(e gen.Event) error { return enc.Encode(e) }, func() error { return nil }
	}
	l := &eventLines{print: func(line string) error { _, err := fmt.Fprintln(a.out, line); return err }, held: map[packetKey]*heldEvent{}}
	return l.add, l.end
}
