package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/cilium/ebpf"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/maps/lbmap"
)

var clusterIP = netip.MustParseAddr("10.96.0.1")

// serviceFlags are the settings of a node with Services.
var serviceFlags = []string{"--ipv4-pool=10.99.0.0/16", "--service-cidrs=10.96.0.0/16"}

func measureServices(ctx context.Context, o options, r *report) error {
	if err := measureClusterIP(ctx, o, r); err != nil {
		return err
	}
	return measureBesideServices(ctx, o, r)
}

// measureClusterIP compares connections through a cluster IP with direct ones, and a node with
// 10,000 Services with one that has 10.
func measureClusterIP(ctx context.Context, o options, r *report) (err error) {
	var end teardown
	defer func() { err = errors.Join(err, end.run()) }()
	var beds []bed
	for name, count := range map[string]int{"few": 10, "many": 10_000} {
		n, err := startNode(ctx, o, name, serviceFiles(count), nil, serviceFlags...)
		if err != nil {
			return err
		}
		end = append(end, n.close)
		if err := n.measureStart(ctx, r, fmt.Sprintf("%d Services", count)); err != nil {
			return err
		}
		more, err := n.addServiceBeds(ctx, name)
		if err != nil {
			return err
		}
		beds = append(beds, more...)
	}
	all, err := timeBeds(ctx, o, beds, bursts...)
	if err != nil {
		return err
	}
	for _, b := range bursts {
		few, many := line{What: "cluster IP " + b.what, Unit: "x", Baseline: "direct"}, line{What: "10,000 Services " + b.what, Unit: "x", Baseline: "10 Services"}
		if b == freshPorts || b == reusedPorts {
			few.Aim, many.Aim = 1.06, 1.02
		}
		r.add(few.medianOf(ratios(all[b]["few"], all[b]["direct few"])))
		r.add(many.medianOf(ratios(all[b]["many"], all[b]["few"])))
	}
	return nil
}

// measureStart reports the CPU time and the memory of an agent that has just started.
func (n *node) measureStart(ctx context.Context, r *report, what string) error {
	cpu, err := n.atRest(ctx)
	if err != nil {
		return err
	}
	memory, err := n.resident()
	if err != nil {
		return err
	}
	maps, err := n.agent.Maps(ctx)
	if err != nil {
		return err
	}
	r.add(line{What: what + " read and written, CPU time", Value: cpu.Seconds(), Unit: "s", Note: "with the agent's start; 5 backends each"})
	r.add(line{What: what + ", anonymous memory", Value: memory.anonymous, Unit: "MiB", Note: fmt.Sprintf("all maps need %.1f MiB", float64(maps.TotalBytes)/(1<<20))})
	return nil
}

// measureBesideServices compares direct flows on a node with 1,000 Services and on one with
// none. Each round has new nodes, as in measurePackets.
func measureBesideServices(ctx context.Context, o options, r *report) error {
	all := timings{}
	err := o.eachRound(func(round int) (err error) {
		var end teardown
		defer func() { err = errors.Join(err, end.run()) }()
		var nodes []*node
		var beds []bed
		for name, files := range map[string]map[string]string{"none": {"pods.yaml": benchPods}, "thousand": serviceFiles(1000)} {
			n, err := startNode(ctx, o, fmt.Sprint(name, round), files, nil, serviceFlags...)
			if err != nil {
				return err
			}
			end = append(end, n.close)
			more, err := n.addBeds(ctx, name)
			if err != nil {
				return err
			}
			nodes, beds = append(nodes, n), append(beds, more...)
		}
		if err := errors.Join(nodes[0].waitMoved(ctx), nodes[1].waitMoved(ctx)); err != nil {
			return err
		}
		return all.addRound(ctx, o, beds, roundTrips)
	})
	if err != nil {
		return err
	}
	with, without := all[roundTrips]["thousand"], all[roundTrips]["none"]
	more := make([]float64, len(with))
	for round := range more {
		more[round] = (with[round] - without[round]) / 2 // a round trip has two packets
	}
	r.add(line{What: "direct RR p50 beside 1,000 Services", Unit: "x", Baseline: "no Services", Aim: 1.005}.medianOf(ratios(with, without)))
	r.add(line{What: "the same, more for each packet", Unit: "ns", Aim: 30}.medianOf(more))
	return nil
}

// serviceFiles has a Service for the ports of load/pp.c, and others with five remote backends.
func serviceFiles(count int) map[string]string {
	const service = "---\n{apiVersion: v1, kind: Service, metadata: {namespace: bench, name: %s}, spec: {clusterIP: %s, selector: {app: %s}, ports: [%s]}}\n"
	var text strings.Builder
	text.WriteString(benchPods + "---\n{apiVersion: v1, kind: Pod, metadata: {namespace: bench, name: backend, labels: {app: backend}}, spec: {containers: []}}\n")
	fmt.Fprintf(&text, service, "server", clusterIP, "backend", "{name: rr, port: 6000}, {name: crr, port: 6001}, {name: udp, port: 6002, protocol: UDP}")
	for i := 1; i <= 5; i++ {
		fmt.Fprintf(&text, "---\n{apiVersion: v1, kind: Pod, metadata: {namespace: bench, name: far-%d, labels: {app: far}}, spec: {nodeName: far, containers: []}, status: {podIP: 10.98.0.%[1]d}}\n", i)
	}
	files := map[string]string{"pods.yaml": text.String()}
	for i, a := 1, clusterIP.Next(); i < count; i, a = i+1, a.Next() {
		files[fmt.Sprintf("services-%d.yaml", i/100)] += fmt.Sprintf(service, fmt.Sprint("s", i), a, "far", "{port: 80}")
	}
	return files
}

// addServiceBeds returns a direct bed and one through the cluster IP. Each has its own server,
// so that they share no conntrack entries.
func (n *node) addServiceBeds(ctx context.Context, name string) ([]bed, error) {
	direct, err := n.addBeds(ctx, "direct "+name)
	if err != nil {
		return nil, err
	}
	backend, err := n.AddPod(ctx, lab.Pod{Namespace: "bench", Name: "backend"})
	if err != nil {
		return nil, err
	}
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		s, err := n.agent.Service(ctx, "bench", "server")
		if err == nil && len(s.Frontends) > 0 && len(s.Frontends[0].Backends) > 0 {
			break
		}
		if time.Since(began) > time.Minute || ctx.Err() != nil {
			return nil, errors.Join(fmt.Errorf("the Service got no backend; see %s", n.LogFile()), err)
		}
	}
	return []bed{direct[0], {name, n.Node(), direct[0].client, backend.Netns, clusterIP, n.forgetTranslations}}, n.waitMoved(ctx)
}

func (n *node) forgetTranslations() error {
	outer, err := ebpf.LoadPinnedMap(bpf.Root{Path: n.Record.BPFRoot}.Map(lbmap.FlowsName), nil)
	if err != nil {
		return err
	}
	defer outer.Close()
	var table *ebpf.Map
	if err := outer.Lookup(uint32(0), &table); err != nil {
		return err
	}
	defer table.Close()
	return empty(table)
}
