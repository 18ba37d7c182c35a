package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/maps/eventsmap"
)

// measureFlows compares CRR with two readers of all flows and with none. Whole bursts take
// turns on one node. Two nodes in one burst would hide the cost: readers work some time after
// the packets, and would slow both nodes alike.
//
// The client's share of events is refilled before each burst. Otherwise most bursts would have no
// events, and the readers nothing to do.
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
	shares, err := eventsmap.OpenOrCreateShares(bpf.Root{Path: n.Record.BPFRoot})
	if err != nil {
		return err
	}
	defer shares.Close()
	client, err := n.agent.Endpoint(ctx, "pod-name:bench/client")
	if err != nil {
		return err
	}
	var read atomic.Uint64
	all := [2]timings{{}, {}} // without and with readers
	o.rounds *= 4             // separate bursts vary more than the turns of one
	err = o.eachRound(func(int) (err error) {
		for _, i := range rand.Perm(2) {
			stop := n.follow(ctx, 2*i, &read)
			err = errors.Join(err, shares.Reset(client.ID), all[i].addRound(ctx, o, beds[:1], freshPorts), stop())
		}
		return err
	})
	if err != nil {
		return err
	}
	each := read.Load() / uint64(2*o.rounds)
	if each == 0 {
		return errors.New("the readers got no flows; give more -seconds")
	}
	none, two := all[0][freshPorts]["weir"], all[1][freshPorts]["weir"]
	r.add(line{What: "no reader " + freshPorts.what, Unit: "ns"}.medianOf(none))
	l := line{What: "two readers " + freshPorts.what, Unit: "x", Baseline: "no reader", Aim: 1.02}.medianOf(ratios(two, none))
	l.Note += fmt.Sprintf("; a reader got %d flows in a burst", each)
	r.add(l)
	// A median ignores a cost that only some bursts pay.
	l.What, l.Value = "two readers, mean of all bursts", total(two)/total(none)
	l.Note = interval(o.rounds, func(drawn []int) float64 { return total(pick(two, drawn)) / total(pick(none, drawn)) })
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
			failures[i] = n.agent.Flows(ctx, gen.GetFlowsParams{Follow: true}, started, client.Decoding("read the flows", func(gen.Event) error { read.Add(1); return nil }))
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
