package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/weirnet/weir/api/v1/gen"
)

// measureFlows compares CRR with two readers of all flows and with none. Whole bursts take
// turns on one node. Two nodes in one burst would hide the cost: readers work some time after
// the packets, and would slow both nodes alike.
func measureFlows(ctx context.Context, o options, r *report) (err error) {
	n, err := newNode(ctx, o, "flows", "--ipv4-pool=10.99.0.0/16")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, n.close()) }()
	n.cancel() // ends the node's own reader
	beds, err := n.addBeds(ctx, "weir")
	if err == nil {
		err = n.waitMoved(ctx)
	}
	if err != nil {
		return err
	}
	var read atomic.Uint64
	all := [2]timings{{}, {}} // without and with readers
	o.rounds *= 2             // separate bursts vary more than the turns of one
	err = o.eachRound(func(int) (err error) {
		for _, i := range rand.Perm(2) {
			stop := n.follow(ctx, 2*i, &read)
			err = errors.Join(err, all[i].addRound(ctx, o, beds[:1], freshPorts), stop())
		}
		return err
	})
	if err != nil {
		return err
	}
	none, two := all[0][freshPorts]["weir"], all[1][freshPorts]["weir"]
	r.add(line{What: "no reader " + freshPorts.what, Unit: "ns"}.medianOf(none))
	l := line{What: "two readers " + freshPorts.what, Unit: "x", Baseline: "no reader", Aim: 1.02}
	r.add(l.medianOf(ratios(two, none)))
	// A pod's rate limit leaves most bursts without events, and a median ignores the others.
	l.What, l.Value = "two readers, mean of all bursts", total(two)/total(none)
	l.Note = interval(o.rounds, func(drawn []int) float64 { return total(pick(two, drawn)) / total(pick(none, drawn)) })
	l.Note += fmt.Sprintf("; %d flows read", read.Load())
	r.add(l)
	return nil
}

// follow returns when some readers follow all new flows. They count the flows in read. stop ends
// them and returns their errors.
func (n *node) follow(ctx context.Context, readers int, read *atomic.Uint64) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	var starting, running sync.WaitGroup
	failures := make([]error, readers)
	starting.Add(readers)
	for i := range readers {
		running.Go(func() {
			started := sync.OnceFunc(starting.Done)
			defer started()
			failures[i] = n.agent.Flows(ctx, gen.GetFlowsParams{Follow: true}, started, func(gen.Event) error { read.Add(1); return nil })
		})
	}
	starting.Wait()
	return func() error {
		cancel()
		running.Wait()
		return errors.Join(failures...)
	}
}

func total(values []float64) (sum float64) {
	for _, v := range values {
		sum += v
	}
	return sum
}
