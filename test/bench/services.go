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

// measureServices compares connections through a cluster IP with direct ones, and a node with
// 10,000 Services with one that has 10.
func measureServices(ctx context.Context, o options, r *report) (err error) {
	var end teardown
	defer func() { err = errors.Join(err, end.run()) }()
	var beds []bed
	for name, count := range map[string]int{"few": 10, "many": 10_000} {
		n, err := startNode(ctx, o, name, serviceFiles(count), nil, "--ipv4-pool=10.99.0.0/16", "--service-cidrs=10.96.0.0/16")
		if err != nil {
			return err
		}
		end = append(end, n.close)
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
	return []bed{direct[0], {name, direct[0].client, backend.Netns, clusterIP, n.forgetTranslations}}, n.waitMoved(ctx)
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
