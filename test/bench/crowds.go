package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/link"
)

const (
	crowd      = 250                     // pods that are added at once
	latecomers = 125                     // pods that follow them, one after the other
	crowdRest  = 2300 * time.Millisecond // before the latecomers: the agent begins to move programs within 2 s
)

// benchPod is the namespace of a pod, with the way to attach it.
type benchPod struct {
	adder
	id    string
	netns lab.Netns
}

// withPods calls do with count pods for each adder, in turn. It detaches and removes them
// afterwards.
func withPods(ctx context.Context, o options, adders []adder, count int, do func([]benchPod) error) (err error) {
	var pods []benchPod
	defer func() {
		_, failed := atOnce(pods, func(p benchPod) error {
			_, err := p.del(context.WithoutCancel(ctx), p.id, p.netns)
			return errors.Join(err, p.netns.Remove())
		})
		err = errors.Join(err, failed)
		time.Sleep(200 * time.Millisecond) // the kernel removes namespaces in the background
	}()
	for i := range count {
		for _, a := range adders {
			p := benchPod{adder: a, id: fmt.Sprintf("%s-%d", a.name, i)}
			if p.netns, err = lab.NewNetns(filepath.Join(o.state, "pods", p.id)); err != nil {
				return err
			}
			pods = append(pods, p)
		}
	}
	return do(pods)
}

// atOnce calls do for all pods at the same time. It returns the milliseconds from the common
// start to the end of each call.
func atOnce(pods []benchPod, do func(benchPod) error) ([]float64, error) {
	ms, errs := make([]float64, len(pods)), make([]error, len(pods))
	var wg sync.WaitGroup
	begun := time.Now()
	for i, p := range pods {
		wg.Go(func() {
			errs[i] = do(p)
			ms[i] = 1000 * time.Since(begun).Seconds()
		})
	}
	wg.Wait()
	return ms, errors.Join(errs...)
}

// crowded is a node that gets many pods at once.
type crowded struct {
	adder
	agent       *node       // nil: ptp, which gets no latecomers
	tcx         bool        // the agent moves programs to TCX
	first, late [][]float64 // milliseconds of the crowd's ADDs and of the latecomers', by round
}

// measureCrowds compares many ADDs at once with the same by ptp. It also compares the ADDs
// that come while the agent moves the programs of these pods to TCX with those on a node
// that moves nothing. Only one node has pods at a time, because a move holds a lock of the
// whole kernel.
func measureCrowds(ctx context.Context, o options, byPTP adder, r *report) (err error) {
	var end teardown
	defer func() { err = errors.Join(err, end.run()) }()
	ptp, moving, still := &crowded{adder: byPTP}, &crowded{tcx: true}, &crowded{}
	for name, c := range map[string]*crowded{"moving": moving, "still": still} {
		if c.agent, err = newNode(ctx, o, name, "--ipv4-pool=10.99.0.0/16", fmt.Sprintf("--tcx=%t", c.tcx)); err != nil {
			return err
		}
		end = append(end, c.agent.close)
		config, err := c.agent.PluginConfig()
		if err != nil {
			return err
		}
		c.adder = plugin(name, c.agent.Record.Plugin, config, c.agent.Node())
	}
	order := []*crowded{ptp, moving, still}
	for round := range max(1, o.adds/20) {
		for _, c := range order {
			if err := c.round(ctx, o); err != nil {
				return fmt.Errorf("%d pods at once, %s, round %d: %w", crowd, c.name, round, err)
			}
		}
		slices.Reverse(order)
	}
	first := comparison{"ptp", moving.first, ptp.first}
	r.add(first.line(fmt.Sprintf("weir %d CNI ADDs at once p50", crowd), 0.5, 1.2))
	r.add(first.line(fmt.Sprintf("weir %d CNI ADDs at once p99", crowd), 0.99, 1.5))
	late := comparison{"no moves", moving.late, still.late}
	r.add(late.line(fmt.Sprintf("weir CNI ADD p99, %d pods to move", crowd), 0.99, 1.1)) // unchanged, within the margin of the other p99
	return nil
}

func (c *crowded) round(ctx context.Context, o options) error {
	count := crowd
	if c.agent != nil {
		count += latecomers
	}
	return withPods(ctx, o, []adder{c.adder}, count, func(pods []benchPod) error {
		ms, err := atOnce(pods[:crowd], func(p benchPod) error {
			_, err := p.add(ctx, p.id, p.netns)
			return err
		})
		if c.first = append(c.first, ms); err != nil || c.agent == nil {
			return err
		}
		time.Sleep(crowdRest)
		ms = make([]float64, latecomers)
		for i, p := range pods[crowd:] {
			if ms[i], err = p.add(ctx, p.id, p.netns); err != nil {
				return err
			}
		}
		c.late = append(c.late, ms)
		return c.agent.Node().Do(c.checkMoves)
	})
}

// checkMoves fails unless moves were under way on the node that makes them, and only there.
func (c *crowded) checkMoves() error {
	pods, err := link.List()
	moved := 0
	for _, p := range pods {
		untouched, failed := attach.Moved(p.Index, false)
		if err = errors.Join(err, failed); !untouched {
			moved++
		}
	}
	if err == nil && c.tcx != (moved > 0 && moved < crowd) {
		err = fmt.Errorf("TCX runs programs of %d pods, so the figures would say nothing about moves; see %s", moved, c.agent.LogFile())
	}
	return err
}
