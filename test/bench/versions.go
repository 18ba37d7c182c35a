package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	restartPods = 100
	restarts    = 8 // of each version
)

// version is a node that runs the binaries of one version.
type version struct {
	options
	*node
	bed
	adder
}

// measureVersions compares the binaries in -before with those of now, in turn within one
// run: packets, ADDs, memory, and a start with many endpoints.
func measureVersions(ctx context.Context, o options, r *report) (err error) {
	var end teardown
	defer func() { err = errors.Join(err, end.run()) }()
	var both [2]*version // before, now
	for i, from := range []string{o.before, o.bin} {
		v := &version{options: o}
		v.binaries = filepath.Join(o.dir, []string{"before", "now"}[i])
		if err := os.Mkdir(v.binaries, 0o755); err != nil {
			return err
		}
		if err := install(from, v.binaries); err != nil {
			return err
		}
		if err := v.start(ctx, filepath.Base(v.binaries), &end); err != nil {
			return fmt.Errorf("%s: %w", from, err)
		}
		both[i] = v
	}
	if err := both[1].waitMoved(ctx); err != nil {
		return err
	}
	time.Sleep(3 * time.Second) // for those of before, which may not know TCX
	if err := comparePackets(ctx, o, both, r); err != nil {
		return err
	}
	if err := compareAdds(ctx, o, "CNI ADD, full conntrack table", both, r); err != nil {
		return err
	}
	if err := errors.Join(both[0].withMap(ctmap.Name4, empty), both[1].withMap(ctmap.Name4, empty)); err != nil {
		return err
	}
	if err := compareAdds(ctx, o, "CNI ADD", both, r); err != nil {
		return err
	}
	return compareStarts(ctx, both, r)
}

func (v *version) start(ctx context.Context, name string, end *teardown) (err error) {
	pods := benchPods
	for n := range restartPods - 2 {
		pods += fmt.Sprintf("---\n{apiVersion: v1, kind: Pod, metadata: {namespace: bench, name: more-%d, labels: {app: more, set: s%d}}, spec: {containers: []}}\n", n, n%10)
	}
	if v.node, err = startNode(ctx, v.options, name, map[string]string{"pods.yaml": pods, "policy.yaml": benchPolicy}, nil, "--ipv4-pool=10.99.0.0/16"); err != nil {
		return err
	}
	*end = append(*end, v.close)
	beds, err := v.addBeds(ctx, name)
	if err != nil {
		return err
	}
	v.bed = beds[0]
	config, err := v.PluginConfig()
	if err != nil {
		return err
	}
	v.adder = plugin(name, v.Record.Plugin, config, v.Node())
	return nil
}

func comparePackets(ctx context.Context, o options, both [2]*version, r *report) error {
	all, err := timeBeds(ctx, o, []bed{both[0].bed, both[1].bed}, bursts...)
	if err != nil {
		return err
	}
	for _, b := range bursts {
		r.add(line{What: b.what, Unit: "x", Baseline: "before"}.medianOf(ratios(all[b]["now"], all[b]["before"])))
	}
	return nil
}

func compareAdds(ctx context.Context, o options, what string, both [2]*version, r *report) error {
	var adds [2][]float64
	for round := range o.adds {
		for n := range both {
			i := (n + round) % 2
			up, _, err := both[i].cycle(ctx, o, round)
			if err != nil {
				return fmt.Errorf("%s, pod %d: %w", both[i].bed.name, round, err)
			}
			adds[i] = append(adds[i], up)
		}
	}
	r.add(nowToBefore(what, adds))
	return nil
}

// compareStarts restarts the agents with many endpoints, after it measured their memory
// with two.
func compareStarts(ctx context.Context, both [2]*version, r *report) error {
	var memory, loads, cpu, wall [2][]float64
	for i, v := range both {
		m, err := v.resident()
		if err != nil {
			return err
		}
		memory[i] = []float64{m.all}
	}
	for n := range restartPods - 2 {
		for i, v := range both {
			if _, err := v.AddPod(ctx, lab.Pod{Namespace: "bench", Name: fmt.Sprint("more-", n)}); err != nil {
				return err
			}
			us, err := v.loadTime(ctx, fmt.Sprint("pod-name:bench/more-", n))
			if err != nil {
				return err
			}
			loads[i] = append(loads[i], us)
		}
	}
	r.add(nowToBefore("agent RSS, 2 endpoints", memory))
	r.add(nowToBefore("load of an endpoint", loads))
	for _, v := range both { // nobody follows the events any more: they end with the agent
		v.cancel()
		v.done <- <-v.done
	}
	for round := range restarts {
		for n := range both {
			i := (n + round) % 2
			ms, seconds, err := both[i].restart(ctx)
			if err != nil {
				return err
			}
			wall[i], cpu[i] = append(wall[i], ms), append(cpu[i], seconds)
		}
	}
	r.add(nowToBefore(fmt.Sprintf("start with %d endpoints, wall time", restartPods), wall))
	r.add(nowToBefore(fmt.Sprintf("start with %d endpoints, CPU time", restartPods), cpu))
	return nil
}

// loadTime is how many microseconds the programs of an endpoint took to load.
func (v *version) loadTime(ctx context.Context, id string) (float64, error) {
	stations, err := v.agent.EndpointTimeline(ctx, id)
	for _, s := range stations {
		if s.Name == string(regeneration.StationLoad) && s.DurationMicros > 0 {
			return float64(s.DurationMicros), nil
		}
	}
	return 0, errors.Join(err, fmt.Errorf("the timeline of %s has no time for loading", id))
}

// restart returns the milliseconds until the agent was ready with all endpoints built,
// and the CPU seconds that it took.
func (v *version) restart(ctx context.Context) (ms, cpu float64, err error) {
	if err = v.StopAgent(); err != nil {
		return 0, 0, err
	}
	ms, err = timed(func() error {
		if err := v.StartAgent(); err != nil {
			return err
		}
		if err := client.WaitReady(ctx, v.Socket(), "bench"); err != nil {
			return err
		}
		for {
			all, err := v.agent.Endpoints(ctx, nil, nil)
			built := 0
			for _, e := range all {
				if e.State == gen.EndpointReady {
					built++
				}
			}
			if err != nil || built >= restartPods {
				return err
			}
			if !wait.Sleep(ctx, 20*time.Millisecond) {
				return ctx.Err()
			}
		}
	})
	if err != nil {
		return 0, 0, err
	}
	ran, err := v.cpu()
	return ms, ran.Seconds(), err
}

// nowToBefore is the ratio of the medians.
func nowToBefore(what string, samples [2][]float64) line {
	return inPairs("before", samples[1], samples[0]).line(what, 0.5, 0)
}
