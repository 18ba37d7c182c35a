package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/api/client"
)

const (
	bareNAT = "plain routing through a NAT host"

	// The gateway sends from its own address.
	egressPolicy = `{apiVersion: cilium.io/v2, kind: CiliumEgressGatewayPolicy, metadata: {name: out}, spec: {
  selectors: [{podSelector: {matchLabels: {app: client}}}], destinationCIDRs: [203.0.113.0/24],
  egressGateway: {nodeSelector: {matchLabels: {role: egress}}}}}
---
{apiVersion: v1, kind: Node, metadata: {name: n2, labels: {role: egress}}}
`
	furtherEgressPolicy = `---
{apiVersion: cilium.io/v2, kind: CiliumEgressGatewayPolicy, metadata: {name: a%[1]d}, spec: {
  selectors: [{podSelector: {matchLabels: {app: client}}}], destinationCIDRs: [100.70.%[1]d.0/24],
  egressGateway: {nodeSelector: {matchLabels: {role: egress}}, egressIP: 198.19.0.%[1]d}}}
`
	awaitTranslations = `timeout 60 sh -c 'until [ $(nft list ruleset | grep -o "snat ip to [0-9.]*" | sort -u | wc -l) -ge %d ]; do sleep 1; done'`
)

var partner = lab.Host{Name: "partner", Addresses: []netip.Addr{netip.MustParseAddr("203.0.113.10")}}

// measureEgress compares the egress gateway with a node that routes its pod through VXLAN to a host with one rule of NAT.
// In both, the router has no route to the pods, so no other way works.
func measureEgress(ctx context.Context, o options, r *report) (err error) {
	var end teardown
	defer func() { err = errors.Join(err, end.run()) }()

	bare, err := natBed(ctx, filepath.Join(o.state, "nat"), &end)
	if err != nil {
		return fmt.Errorf("building the nodes of %s: %w", bareNAT, err)
	}
	ours, err := gatewayBed(ctx, o, 0, &end)
	if err != nil {
		return err
	}
	crowded, err := gatewayBed(ctx, o, 50, &end)
	if err != nil {
		return err
	}

	beds := []bed{bare, ours, crowded}
	for _, b := range beds {
		if err := runIn(ctx, b.client, "ping -c1 -w30 "+b.addr.String()); err != nil {
			return fmt.Errorf("%s: %w", b.name, err)
		}
	}
	all, err := timeBeds(ctx, o, beds, roundTrips, reusedPorts)
	if err != nil {
		return err
	}
	nsPerByte, err := timeStreams(ctx, o, beds)
	if err != nil {
		return err
	}

	addLines := func(what string, samples map[string][]float64) {
		r.add(line{What: "NAT host " + what, Unit: "ns"}.medianOf(samples[bareNAT]))
		ratio := line{What: "egress gateway " + what, Unit: "x", Baseline: bareNAT}
		r.add(ratio.medianOf(ratios(samples[ours.name], samples[bareNAT])))
	}
	addLines(roundTrips.what, all[roundTrips])
	addLines("stream, time per byte", nsPerByte)

	for _, b := range []burst{roundTrips, reusedPorts} {
		growth := line{What: "egress gateway with 51 policies " + b.what, Unit: "x", Baseline: "one policy", Aim: 1.05}
		r.add(growth.medianOf(ratios(all[b][crowded.name], all[b][ours.name])))
	}
	return nil
}

// natBed makes the second node of a routedBed the NAT host, and puts the server behind the router.
func natBed(ctx context.Context, dir string, end *teardown) (bed, error) {
	b, err := routedBed(ctx, dir, "", end)
	if err != nil {
		return bed{}, err
	}
	router := lab.Netns(filepath.Join(dir, "0"))
	natHost := lab.Netns(filepath.Join(dir, "2"))

	b.name, b.addr = bareNAT, partner.Addresses[0]
	if b.server, err = lab.NewNetns(filepath.Join(dir, partner.Name)); err != nil {
		return bed{}, err
	}
	*end = append(*end, b.server.Remove)

	const tunnel = `ip link add tunnel up type vxlan id 1 remote 198.19.0.%d dstport 8473 dev eth0; ip addr add 169.254.0.%d/24 dev tunnel; `
	return b, errors.Join(
		runIn(ctx, router, fmt.Sprintf(`sysctl -w net.ipv4.ip_forward=1; ip addr add 198.19.0.254/24 dev fabric
			ip link add out up type veth peer name eth0 netns %s; ip addr add 203.0.113.1/24 dev out`, b.server)),
		runIn(ctx, b.server, fmt.Sprintf("ip link set eth0 up; ip addr add %s/24 dev eth0; ip route add default via 203.0.113.1", b.addr)),
		runIn(ctx, b.client, "ip link set eth0 mtu 1450"),
		runIn(ctx, b.node, fmt.Sprintf(tunnel+"ip route add default via 169.254.0.2", 2, 1)),
		runIn(ctx, natHost, fmt.Sprintf(tunnel+`ip route replace %s via 169.254.0.1; ip route add default via 198.19.0.254
			nft 'table ip out { chain out { type nat hook postrouting priority srcnat; iifname tunnel snat to 198.19.0.2; }; }'`, 1, 2, floorA)),
	)
}

// gatewayBed starts a lab with the client on the first node, whose gateway is the second.
// Each further policy selects the client too, and has its own address and destination.
func gatewayBed(ctx context.Context, o options, further int, end *teardown) (bed, error) {
	objects := benchPods + "---\n" + egressPolicy
	addAddresses := "true"
	for i := 101; i < 101+further; i++ {
		objects += fmt.Sprintf(furtherEgressPolicy, i)
		addAddresses += fmt.Sprintf("; ip addr add 198.19.0.%d/24 dev eth0", i)
	}

	name := fmt.Sprint("egress", further)
	dir := filepath.Join(o.state, name)
	source := filepath.Join(dir, "source")
	if err := os.MkdirAll(source, 0o755); err != nil {
		return bed{}, err
	}
	if err := os.WriteFile(filepath.Join(source, "objects.yaml"), []byte(objects), 0o644); err != nil {
		return bed{}, err
	}

	nodes := lab.NodeSpecs(2)
	l, err := lab.Up(ctx, lab.Config{
		Dir:        filepath.Join(dir, "lab"),
		SourceDir:  source,
		BPFRoot:    "/sys/fs/bpf/" + filepath.Base(o.state) + "-" + name,
		Agent:      filepath.Join(o.binaries, "weir-agent"),
		Plugin:     filepath.Join(o.binaries, "weir-cni"),
		Nodes:      nodes,
		Pods:       []lab.Pod{{Namespace: "bench", Name: "client", Node: nodes[0].Name}},
		Hosts:      []lab.Host{partner},
		AgentFlags: []string{"--routing=native", "--enable-egress-gateway"},
		Ready:      func(socket string) error { return client.WaitReady(ctx, socket, "bench") },
	})
	if err != nil {
		return bed{}, err
	}
	*end = append(*end, func() error { return l.Down(context.Background()) })

	b := bed{
		name:   name,
		node:   l.Nodes()[0].Node(),
		client: l.Record.Pods[0].Netns,
		server: l.Record.Hosts[0].Netns,
		addr:   partner.Addresses[0],
		forget: func() error { return nil },
	}
	return b, errors.Join(
		runIn(ctx, l.Nodes()[1].Node(), addAddresses),
		runIn(ctx, l.Nodes()[1].Node(), fmt.Sprintf(awaitTranslations, further+1)),
		(&node{Lab: l.Nodes()[0]}).waitMoved(ctx),
		runIn(ctx, l.Node(), "ip route del "+nodes[0].Pools[0].String()),
	)
}
