package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// measureDatagrams reports how much longer a datagram takes than with the bare redirect: for its
// sender, and in the programs alone. The first figure is larger and less steady, because a
// slower sender wakes its receiver more often.
func measureDatagrams(ctx context.Context, o options, r *report) error {
	all, inPrograms := timings{}, map[string][]float64{}
	err := o.eachRound(func(round int) error {
		beds, _, end, err := makeBeds(ctx, o, fmt.Sprint("datagrams", round), baseline, tracking, enforcing)
		beds = slices.DeleteFunc(beds, func(b bed) bool { return b.addr.Is6() }) // it shares its program with IPv4
		if err == nil {
			err = all.addRound(ctx, o, beds, datagrams)
		}
		if err == nil {
			err = addRunTimes(ctx, o, beds, inPrograms)
		}
		return errors.Join(err, end.run())
	})
	if err != nil {
		return err
	}
	add := func(name, where string, ns map[string][]float64, aim float64) {
		more := slices.Clone(ns[name])
		for round, bare := range ns[baseline] {
			more[round] -= bare
		}
		r.add(line{What: name + " " + datagrams.what + " over bare, " + where, Unit: "ns", Aim: aim}.medianOf(more))
	}
	for _, name := range []string{tracking, enforcing, "weir"} {
		aim := map[string]float64{"weir": 90}[name]
		add(name, "sender", all[datagrams], aim)
		add(name, "programs", inPrograms, aim)
	}
	return nil
}

// addRunTimes sends datagrams while the kernel times all programs. It appends the mean
// nanoseconds of a run of each bed's program, tail calls included.
func addRunTimes(ctx context.Context, o options, beds []bed, ns map[string][]float64) error {
	timing, err := ebpf.EnableStats(unix.BPF_STATS_RUN_TIME)
	if err != nil {
		return fmt.Errorf("let the kernel time programs: %w", err)
	}
	if err := errors.Join(timings{}.addRound(ctx, o, beds, datagrams), timing.Close()); err != nil {
		return err
	}
	for _, b := range beds {
		stats, err := b.clientStats()
		if err != nil {
			return fmt.Errorf("read the run time of %s: %w", b.name, err)
		}
		if stats.RunCount == 0 {
			return fmt.Errorf("the kernel has timed no run of the program of %s", b.name)
		}
		ns[b.name] = append(ns[b.name], float64(stats.Runtime)/float64(stats.RunCount))
	}
	return nil
}

// clientStats returns the statistics of the program that TCX runs for the client's packets.
func (b bed) clientStats() (*ebpf.ProgramStats, error) {
	var eth0 netlink.Link
	err := b.client.Do(func() (err error) { eth0, err = netlink.LinkByName("eth0"); return err })
	if err != nil {
		return nil, err
	}
	var attached *link.QueryResult
	err = b.node.Do(func() (err error) {
		attached, err = link.QueryPrograms(link.QueryOptions{Target: eth0.Attrs().ParentIndex, Attach: ebpf.AttachTCXIngress})
		return err
	})
	if err != nil {
		return nil, err
	}
	if len(attached.Programs) != 1 {
		return nil, fmt.Errorf("TCX runs %d programs for the client, want 1", len(attached.Programs))
	}
	p, err := ebpf.NewProgramFromID(attached.Programs[0].ID)
	if err != nil {
		return nil, err
	}
	defer p.Close()
	return p.Stats()
}
