package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/maps/flowmap"
)

// thirdPod takes the L7 part of its rule.
const thirdPod = `---
{apiVersion: v1, kind: Pod, metadata: {namespace: bench, name: third, labels: {app: third}}, spec: {containers: []}}
---
{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {namespace: bench, name: third}, spec: {
  endpointSelector: {matchLabels: {app: third}}, ingress: [{toPorts: [{ports: [{port: "80", protocol: TCP}]%s}]}]}}
`

// measureRedirects compares plain flows on a node where another pod has an HTTP rule with those
// on a node without one. Each round has new nodes, as in measurePackets.
func measureRedirects(ctx context.Context, o options, r *report) error {
	proxy, err := filepath.Abs(filepath.Join(o.bin, "weir-proxy"))
	if err != nil {
		return err
	}
	all, kinds := timings{}, []burst{roundTrips, freshPorts, reusedPorts}
	err = o.eachRound(func(round int) (err error) {
		var end teardown
		defer func() { err = errors.Join(err, end.run()) }()
		var beds []bed
		var nodes []*node
		for i := range 2 {
			name, rules := "without", ""
			if i == round%2 {
				name, rules = "with", ", rules: {http: [{}]}"
			}
			files := map[string]string{"pods.yaml": benchPods + fmt.Sprintf(thirdPod, rules)}
			n, err := startNode(ctx, o, fmt.Sprint(name, round), files, nil, "--ipv4-pool=10.99.0.0/16", "--proxy="+proxy)
			if err != nil {
				return err
			}
			end, nodes = append(end, n.close), append(nodes, n)
			if _, err := n.AddPod(ctx, lab.Pod{Namespace: "bench", Name: "third"}); err != nil {
				return err
			}
			if _, err := os.Stat(bpf.Root{Path: n.Record.BPFRoot}.Map(flowmap.Name)); rules != "" && err != nil {
				return fmt.Errorf("the node does not redirect: %w", err)
			}
			pair, err := n.addBeds(ctx, name)
			if err != nil {
				return err
			}
			beds = append(beds, pair[0])
		}
		if err := errors.Join(nodes[0].waitMoved(ctx), nodes[1].waitMoved(ctx)); err != nil {
			return err
		}
		return all.addRound(ctx, o, beds, kinds...)
	})
	if err != nil {
		return err
	}
	for _, b := range kinds {
		r.add(line{What: "beside L7 rules, " + b.what, Unit: "x", Baseline: "without them", Aim: 1.005}.medianOf(ratios(all[b]["with"], all[b]["without"])))
	}
	return nil
}
