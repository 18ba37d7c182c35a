package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/types"
)

// Recorder keeps the events of agents while packets are sent.
type Recorder struct {
	cancel context.CancelFunc
	done   chan error // has room for the result of each agent

	mu      sync.Mutex
	events  []gen.Event
	denials map[Flow][]Denial
	waits   map[Flow]chan struct{}
	lost    uint64
}

// eventDelay is longer than the agent lets an event wait in the ring.
const eventDelay = 300 * time.Millisecond

// Follow starts to record the events of agents. It returns once all agents send them.
func Follow(ctx context.Context, agents ...*client.Client) (*Recorder, error) {
	ctx, cancel := context.WithCancel(ctx)
	d := &Recorder{cancel: cancel, done: make(chan error, len(agents)), denials: map[Flow][]Denial{}, waits: map[Flow]chan struct{}{}}
	for _, agent := range agents {
		started := make(chan struct{})
		go func() {
			d.done <- agent.Monitor(ctx, gen.GetMonitorParams{}, func() { close(started) }, d.add)
		}()
		select {
		case <-started:
		case err := <-d.done:
			cancel()
			return nil, fmt.Errorf("following the agent's events: %w", err)
		}
	}
	return d, nil
}

func (d *Recorder) add(e gen.Event) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.events = append(d.events, e)
	if e.Type == gen.EventLost {
		d.lost += e.Lost
	}
	if e.Verdict != gen.VerdictDeny || e.Type == gen.EventAudit {
		return nil
	}
	flow, ok := FlowOf(e)
	if !ok {
		return nil
	}
	denial := Denial{Direction: string(e.Direction), Rule: e.Reason}
	if e.Rule.Text != "" {
		denial.Rule = e.Rule.Text
	}
	if w := d.waits[flow]; w != nil {
		close(w)
		delete(d.waits, flow)
	}
	if !slices.Contains(d.denials[flow], denial) {
		d.denials[flow] = append(d.denials[flow], denial)
	}
	return nil
}

// Denied gives a channel that is closed once an event says that the flow was
// denied; for ProbeOptions.
func (d *Recorder) Denied(f Flow) <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := d.waits[f]
	if w == nil {
		w = make(chan struct{})
		d.waits[f] = w
	}
	return w
}

// FlowOf is the 5-tuple of an event; false for a packet that was not IP.
func FlowOf(e gen.Event) (Flow, bool) {
	src, err1 := netip.ParseAddr(e.Source.IP)
	dst, err2 := netip.ParseAddr(e.Destination.IP)
	proto, err3 := types.ParseProto(e.Proto)
	flow := Flow{Proto: proto, Src: netip.AddrPortFrom(src, e.Source.Port), Dst: netip.AddrPortFrom(dst, e.Destination.Port)}
	return flow, err1 == nil && err2 == nil && err3 == nil
}

// Stop waits for events that are still on their way. It returns the denials by flow,
// and all events, oldest first. Lost events are an error.
func (d *Recorder) Stop() (map[Flow][]Denial, []gen.Event, error) {
	time.Sleep(eventDelay)
	d.cancel()
	for range cap(d.done) {
		if err := <-d.done; err != nil {
			return nil, nil, fmt.Errorf("following the agent's events: %w", err)
		}
	}
	if d.lost > 0 {
		return nil, nil, fmt.Errorf("%d events were lost, so denied probes cannot be told from probes without an answer; probe again", d.lost)
	}
	return d.denials, d.events, nil
}

// Outcome is the result of probing a lab once.
type Outcome struct {
	Results []Result
	Denials map[Flow][]Denial
	Tables  []Table
	Stopped []string // nodes whose agent does not run
}

// Send sends the flows of results and returns the denials that the agents reported. A
// flow that got neither an answer nor a denial is sent once more with three times the
// timeout, because on a busy machine a packet may take longer than a probe waits.
func Send(ctx context.Context, agents []*client.Client, results []Result, opt ProbeOptions) (map[Flow][]Denial, error) {
	denials, err := sendOnce(ctx, agents, results, opt)
	if err != nil {
		return nil, err
	}
	var again []Result
	var places []int
	for i, r := range results {
		if Letter(r, denials[r.Flow]) == CellSilent {
			r.Flow.Src = netip.AddrPortFrom(r.Flow.Src.Addr(), 0)
			again, places = append(again, r), append(places, i)
		}
	}
	if len(again) == 0 {
		return denials, nil
	}
	if opt.Timeout == 0 {
		opt.Timeout = DefaultProbeTimeout
	}
	opt.Timeout *= 3
	more, err := sendOnce(ctx, agents, again, opt)
	if err != nil {
		return nil, err
	}
	maps.Copy(denials, more)
	for j, i := range places {
		results[i] = again[j]
	}
	return denials, nil
}

func sendOnce(ctx context.Context, agents []*client.Client, results []Result, opt ProbeOptions) (map[Flow][]Denial, error) {
	rec, err := Follow(ctx, agents...)
	if err != nil {
		return nil, err
	}
	opt.Denied = rec.Denied
	sent := SendProbes(ctx, results, opt)
	denials, events, err := rec.Stop()
	redirected := map[Flow]bool{}
	destinations := map[Flow]netip.AddrPort{} // by protocol and source
	for _, e := range events {
		if flow, ok := FlowOf(e); ok {
			redirected[flow] = redirected[flow] || e.Outcome == "redirected"
			destinations[Flow{Proto: flow.Proto, Src: flow.Src}] = flow.Dst
		}
	}
	for i := range results {
		r, judged := &results[i], results[i].Flow
		if strings.HasPrefix(r.To.Name, target.ServicePrefix) { // its events name the backend
			judged.Dst = destinations[Flow{Proto: judged.Proto, Src: judged.Src}]
			if r.Backend = judged.Dst; denials[judged] != nil {
				denials[r.Flow] = denials[judged]
			}
		}
		if redirected[judged] && denials[r.Flow] == nil {
			r.Passed, r.Proxied, r.Err = true, true, nil
		}
	}
	return denials, errors.Join(sent, err)
}

// Write prints the tables and, after them, every denied cell with its rules.
func (p *Outcome) Write(w io.Writer) error {
	for _, t := range p.Tables {
		if err := t.Write(w); err != nil {
			return err
		}
		fmt.Fprintln(w)
	}
	for _, name := range p.Stopped {
		fmt.Fprintf(w, "# the agent of node %s is stopped, so its denials show as %s; start it with: weir lab start %[1]s\n", name, CellSilent)
	}
	for _, r := range p.Results {
		if r.Passed && r.Proxied {
			fmt.Fprintf(w, "%s -> %s (%s): through the proxy, which judges each request\n", r.From.Name, r.To.Column(), r.To.Addr)
		}
		for _, d := range p.Denials[r.Flow] {
			fmt.Fprintf(w, "%s -> %s (%s): denied at %s: %s\n", r.From.Name, r.To.Column(), r.To.Addr, d.Direction, d.Rule)
		}
	}
	return nil
}
