package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/weirnet/weir/cli/lab"
)

// bed is a pair of pods with a data plane between them, in one address family.
type bed struct {
	name   string
	node   lab.Netns // of the client
	client lab.Netns
	server lab.Netns
	addr   netip.Addr   // of the server
	forget func() error // replaces the entries of the table of connections
}

// burst is one of the modes of load/pp.c, which explains them.
type burst struct{ mode, what string }

var (
	roundTrips  = burst{"rr", "RR p50"}
	freshPorts  = burst{"fresh", "CRR p50, fresh ports"}
	reusedPorts = burst{"reused", "CRR p50, reused ports"}
	machineTime = burst{"cpu", "CRR, CPU of the machine"}
	datagrams   = burst{"udp", "UDP 64 B"}
	bursts      = []burst{roundTrips, freshPorts, reusedPorts, machineTime, datagrams} // no port is fresh after reusedPorts
)

// timings are nanoseconds by burst and by the name of the bed, one value for each round.
type timings map[burst]map[string][]float64

// eachRound calls run for all rounds, and shows the progress.
func (o options) eachRound(run func(round int) error) error {
	defer fmt.Fprintln(os.Stderr)
	for round := range o.rounds {
		fmt.Fprintf(os.Stderr, "  round %d of %d\r", round+1, o.rounds)
		if err := run(round); err != nil {
			return fmt.Errorf("round %d: %w", round+1, err)
		}
	}
	return nil
}

// timeBeds runs all rounds on the same beds.
func timeBeds(ctx context.Context, o options, beds []bed, bursts ...burst) (timings, error) {
	all := timings{}
	return all, o.eachRound(func(int) error { return all.addRound(ctx, o, beds, bursts...) })
}

// addRound runs each burst once, with new servers and tables that know none of their connections.
func (t timings) addRound(ctx context.Context, o options, beds []bed, bursts ...burst) error {
	rand.Shuffle(len(beds), func(i, j int) { beds[i], beds[j] = beds[j], beds[i] })
	served := map[lab.Netns]bool{}
	for _, on := range beds {
		if err := on.forget(); err != nil {
			return fmt.Errorf("renew the table of connections of %s: %w", on.name, err)
		}
		if served[on.server] {
			continue
		}
		served[on.server] = true
		stop, err := serve(ctx, o, on.server)
		if err != nil {
			return err
		}
		defer stop()
	}
	for _, b := range bursts {
		ns, err := b.run(ctx, o, beds)
		if err != nil {
			return fmt.Errorf("%s: %w", b.what, err)
		}
		if t[b] == nil {
			t[b] = map[string][]float64{}
		}
		for i, on := range beds {
			t[b][on.name] = append(t[b][on.name], ns[i])
		}
	}
	return nil
}

// run calls pp once and returns its figure for each bed.
func (b burst) run(ctx context.Context, o options, beds []bed) (ns []float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(o.seconds*float64(len(beds))+20)*time.Second)
	defer cancel()
	args := []string{b.mode, fmt.Sprint(o.seconds)}
	for _, on := range beds {
		args = append(args, string(on.client), on.addr.String())
	}
	out, err := o.pp(ctx, args...).CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, out)
	}
	for _, word := range strings.Fields(string(out)) {
		if v, err := strconv.ParseFloat(word, 64); err == nil && v > 0 {
			ns = append(ns, v)
		}
	}
	if len(ns) != len(beds) {
		return nil, fmt.Errorf("pp printed %q, want %d figures", out, len(beds))
	}
	return ns, nil
}

// pp is a call of the load generator. Other processes do not interrupt it if chrt is there.
func (o options) pp(ctx context.Context, args ...string) *exec.Cmd {
	if o.chrt != "" {
		return exec.CommandContext(ctx, o.chrt, append([]string{"-f", "1", o.dir + "/pp"}, args...)...)
	}
	return exec.CommandContext(ctx, o.dir+"/pp", args...)
}

// serve starts pp's servers in a namespace and returns when they listen; stop ends them.
func serve(ctx context.Context, o options, ns lab.Netns) (stop func(), err error) {
	cmd := o.pp(ctx, "server")
	cmd.Stderr = os.Stderr
	input, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	ready, err := cmd.StdoutPipe()
	if err == nil {
		err = ns.Do(cmd.Start)
	}
	if err != nil {
		return nil, fmt.Errorf("start pp's servers: %w", err)
	}
	stop = func() {
		input.Close()
		cmd.Wait()
	}
	if _, err := ready.Read(make([]byte, 1)); err != nil {
		stop()
		return nil, fmt.Errorf("wait for pp's servers: %w", err)
	}
	return stop, nil
}
