package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/api/client"
)

const routed, encapsulated = "plain routing", "bare encapsulation"

// measureNodes compares pods on two nodes with pods on two nodes without Weir. Masquerading
// has rows of its own, because it makes the nodes' kernels track all connections.
func measureNodes(ctx context.Context, o options, r *report) (err error) {
	var end teardown
	defer func() { err = errors.Join(err, end.run()) }()
	plain, err := routedBed(ctx, filepath.Join(o.state, "routed"), "", &end)
	if err != nil {
		return fmt.Errorf("building the nodes of %s: %w", routed, err)
	}
	beds := []bed{plain}
	for _, masquerade := range []string{"off", "nftables"} {
		b, err := twoNodes(ctx, o, masquerade, &end, "--routing=native", "--masquerade="+masquerade)
		if err != nil {
			return err
		}
		beds = append(beds, b)
	}
	all, err := timeBeds(ctx, o, beds, roundTrips, reusedPorts)
	if err != nil {
		return err
	}
	for _, row := range []struct {
		burst
		name, bed string
		aim       float64
	}{{roundTrips, "two nodes ", "off", 1.06}, {reusedPorts, "two nodes ", "off", 0}, {roundTrips, "two masquerading nodes ", "nftables", 0}} {
		r.add(line{What: row.name + row.what, Unit: "x", Baseline: routed, Aim: row.aim}.medianOf(ratios(all[row.burst][row.bed], all[row.burst][routed])))
	}
	return nil
}

// measureTunnel compares the tunnel with two programs that only encapsulate and deliver.
func measureTunnel(ctx context.Context, o options, r *report) (err error) {
	var end teardown
	defer func() { err = errors.Join(err, end.run()) }()
	bare, err := routedBed(ctx, filepath.Join(o.state, "encapsulated"), filepath.Join(o.dir, "redir.o"), &end)
	if err != nil {
		return fmt.Errorf("building the nodes of %s: %w", encapsulated, err)
	}
	ours, err := twoNodes(ctx, o, "vxlan", &end, "--routing=vxlan")
	if err != nil {
		return err
	}
	all, err := timeBeds(ctx, o, []bed{bare, ours}, roundTrips)
	if err == nil {
		r.add(line{What: encapsulated + " " + roundTrips.what, Unit: "ns"}.medianOf(all[roundTrips][encapsulated]))
		r.add(line{What: "tunnel " + roundTrips.what, Unit: "x", Baseline: encapsulated, Aim: 1.05}.medianOf(ratios(all[roundTrips][ours.name], all[roundTrips][encapsulated])))
	}
	return err
}

// twoNodes starts a lab with the client on one node and the server on the other.
func twoNodes(ctx context.Context, o options, name string, end *teardown, flags ...string) (bed, error) {
	dir := filepath.Join(o.state, "nodes-"+name)
	source := filepath.Join(dir, "source")
	if err := errors.Join(os.MkdirAll(source, 0o755), os.WriteFile(filepath.Join(source, "pods.yaml"), []byte(benchPods), 0o644)); err != nil {
		return bed{}, err
	}
	l, err := lab.Up(ctx, lab.Config{
		Dir: filepath.Join(dir, "lab"), SourceDir: source, BPFRoot: "/sys/fs/bpf/" + filepath.Base(o.state) + "-" + filepath.Base(dir),
		Agent: filepath.Join(o.binaries, "weir-agent"), Plugin: filepath.Join(o.binaries, "weir-cni"),
		Nodes: lab.NodeSpecs(2), Pods: []lab.Pod{{Namespace: "bench", Name: "client"}, {Namespace: "bench", Name: "server"}},
		AgentFlags: flags, Encryption: slices.Contains(flags, "--encryption=wireguard"),
		Ready: func(socket string) error { return client.WaitReady(ctx, socket, "bench") },
	})
	if err != nil {
		return bed{}, err
	}
	*end = append(*end, func() error { return l.Down(context.Background()) })
	for _, n := range l.Nodes() {
		if err := (&node{Lab: n}).waitMoved(ctx); err != nil {
			return bed{}, err
		}
	}
	pods := l.Record.Pods
	return bed{name, l.Node(), pods[0].Netns, pods[1].Netns, pods[1].Addresses[0], func() error { return nil }}, nil
}

// routedBed builds the same links as a lab of two nodes, without any filter. With an object, its
// programs send the packets through a tunnel.
func routedBed(ctx context.Context, dir, object string, end *teardown) (_ bed, err error) {
	var fabric lab.Netns
	var nodes, pods [2]lab.Netns
	for i, ns := range []*lab.Netns{&fabric, &nodes[0], &nodes[1], &pods[0], &pods[1]} {
		if *ns, err = lab.NewNetns(filepath.Join(dir, fmt.Sprint(i))); err != nil {
			return bed{}, err
		}
		*end = append(*end, ns.Remove)
	}
	sh := func(ns lab.Netns, format string, args ...any) error {
		return runIn(ctx, ns, fmt.Sprintf(format, args...))
	}
	err = sh(fabric, "ip link add fabric up type bridge")
	addrs := [2]netip.Addr{floorA, floorB}
	for i, ns := range nodes {
		err = errors.Join(err,
			(&floor{node: ns}).wire(pods[i], "pod", podMACs[i], addrs[i]),
			sh(fabric, "ip link add n%d up master fabric type veth peer name eth0 netns %s", i, ns),
			sh(ns, `sysctl -w net.ipv4.ip_forward=1; ip link set eth0 up; ip addr add 198.19.0.%d/24 dev eth0
				ip route add %s dev pod; ip route add %s via 198.19.0.%d`, i+1, addrs[i], addrs[1-i], 2-i))
		if object != "" && err == nil {
			f := &floor{}
			*end = append(*end, f.remove)
			err = errors.Join(sh(ns, "ip link add tunnel up type vxlan external dstport 8472"), ns.Do(func() error { return f.tunnel(object, i) }))
		}
	}
	name := routed
	if object != "" {
		name = encapsulated
	}
	return bed{name, nodes[0], pods[0], pods[1], floorB, func() error { return nil }}, err
}

// tunnel attaches the programs of node i of a routedBed.
func (f *floor) tunnel(object string, i int) error {
	for program, devices := range map[string][2]string{"min_encap": {"pod", "tunnel"}, "min_decap": {"tunnel", "pod"}} {
		from, err := net.InterfaceByName(devices[0])
		to, other := net.InterfaceByName(devices[1])
		if err != nil || other != nil {
			return errors.Join(err, other)
		}
		spec, err := floorSpec(object, program, 1-i, to.Index)
		if err != nil {
			return err
		}
		maps.DeleteFunc(spec.Maps, func(name string, _ *ebpf.MapSpec) bool { return name[0] != '.' })
		if err := spec.Variables["remote_node"].Set(uint32(198<<24 | 19<<16 | (2 - i))); err != nil {
			return err
		}
		coll, err := ebpf.NewCollection(spec)
		if err != nil {
			return err
		}
		f.coll = append(f.coll, coll)
		l, err := link.AttachTCX(link.TCXOptions{Interface: from.Index, Program: coll.Programs[program], Attach: ebpf.AttachTCXIngress})
		if err != nil {
			return err
		}
		f.links = append(f.links, l)
	}
	return nil
}
