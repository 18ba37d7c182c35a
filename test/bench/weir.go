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
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/util/wait"
)

// node is a lab whose events are read while it runs.
type node struct {
	*lab.Lab
	agent  *client.Client
	cancel context.CancelFunc
	done   chan error
}

// benchPods are the objects of the two pods: one without would have no identity
// of its own and reach nobody.
const benchPods = `{apiVersion: v1, kind: Pod, metadata: {namespace: bench, name: client, labels: {app: client}}, spec: {containers: []}}
---
{apiVersion: v1, kind: Pod, metadata: {namespace: bench, name: server, labels: {app: server}}, spec: {containers: []}}
`

// benchPolicy isolates both pods in both directions, and allows the ports of load/pp.c.
const benchPolicy = `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: bench, name: load}, spec: {
  podSelector: {matchExpressions: [{key: app, operator: In, values: [client, server]}]},
  ingress: [{from: [{podSelector: {matchLabels: {app: client}}}], ports: [{port: 6000}, {port: 6001}, {port: 6002, protocol: UDP}]}],
  egress: [{to: [{podSelector: {matchLabels: {app: server}}}], ports: [{port: 6000}, {port: 6001}, {port: 6002, protocol: UDP}]}]}}
`

// newNode starts a node that knows the objects of two pods, and their policy.
func newNode(ctx context.Context, o options, name string, flags ...string) (*node, error) {
	return startNode(ctx, o, name, map[string]string{"pods.yaml": benchPods, "policy.yaml": benchPolicy}, nil, flags...)
}

// startNode starts a lab without pods and follows its events, so that the figures
// include a ring that is really drained.
func startNode(ctx context.Context, o options, name string, files map[string]string, hosts []lab.Host, flags ...string) (*node, error) {
	dir := filepath.Join(o.state, name)
	source := filepath.Join(dir, "source")
	if err := os.MkdirAll(source, 0o755); err != nil {
		return nil, err
	}
	for file, text := range files {
		if err := os.WriteFile(filepath.Join(source, file), []byte(text), 0o644); err != nil {
			return nil, err
		}
	}
	l, err := lab.Up(ctx, lab.Config{
		Dir: filepath.Join(dir, "lab"), SourceDir: source, BPFRoot: "/sys/fs/bpf/" + filepath.Base(o.state) + "-" + name, NodeName: "bench",
		Agent: filepath.Join(o.binaries, "weir-agent"), Plugin: filepath.Join(o.binaries, "weir-cni"),
		AgentFlags: flags, Hosts: hosts,
		Ready: func(socket string) error { return client.WaitReady(ctx, socket, "bench") },
	})
	if err != nil {
		return nil, err
	}
	n := &node{Lab: l, agent: client.New(l.Socket(), "bench"), done: make(chan error, 1)}
	ctx, n.cancel = context.WithCancel(ctx)
	go func() {
		n.done <- n.agent.Monitor(ctx, gen.GetMonitorParams{}, nil, func(gen.Event) error { return nil })
	}()
	return n, nil
}

func (n *node) close() error {
	n.cancel()
	err := <-n.done
	return errors.Join(err, n.Down(context.Background()))
}

// waitMoved returns when the programs of all pods are where they stay: the agent lets TCX
// run them once the node has been quiet for a moment.
func (n *node) waitMoved(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for {
		all := true
		err := n.Node().Do(func() error {
			pods, err := link.List()
			for _, p := range pods {
				moved, failed := attach.Moved(p.Index, true)
				all, err = all && moved, errors.Join(err, failed)
			}
			return err
		})
		if all || err != nil {
			return err
		}
		if !wait.Sleep(ctx, 300*time.Millisecond) {
			return fmt.Errorf("wait until TCX runs the programs of the pods: %w; see %s", ctx.Err(), n.LogFile())
		}
	}
}
