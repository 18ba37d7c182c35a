package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/maps/ipcachemap"
	"github.com/weirnet/weir/pkg/util/wait"
)

// world has the numbers of objects that a node's agent handles.
type world struct {
	name                              string
	local, policies, remote, prefixes int
}

// The node of the scale figures, and the one that it is compared with.
var (
	large = world{"large", 250, 1000, 20_000, 50_000}
	small = world{"small", 250, 1000, 200, 50_000} // differs only in the number of remote pods
)

const (
	scaleRounds = 30                     // repetitions of each change
	settleTime  = 10 * time.Second       // pause between the ADDs of the local pods and the first measurement
	idleTime    = 60 * time.Second       // for which an idle agent is measured
	scaleRound  = 300 * time.Millisecond // the shortest time of a repetition
)

// apps is the number of different label sets of the local pods.
const apps = 50

// files returns the files with the objects of a world: local pods; local pods that are added
// later, each with its own labels; remote pods; policies that each allow 1 of 1000 teams;
// prefixes.
func (w world) files() map[string]string {
	files := map[string]string{}
	var b strings.Builder
	write := func(name string) {
		files[name+".yaml"] = b.String()
		b.Reset()
	}
	for i := range w.local {
		b.WriteString(localObject(fmt.Sprintf("p%d", i), fmt.Sprintf("local%d", i%apps)))
	}
	for i := range scaleRounds {
		b.WriteString(localObject(fmt.Sprintf("late%d", i), fmt.Sprintf("late%d", i)))
	}
	write("local")
	for i := range w.remote {
		b.WriteString(remoteObject(i, remoteAddr(i)))
		if i%2000 == 1999 || i == w.remote-1 {
			write(fmt.Sprintf("remote%d", i/2000))
		}
	}
	for i := range w.policies {
		b.WriteString(teamPolicy(fmt.Sprintf("np%d", i), i%apps, i, 1000+i))
	}
	write("policies")
	for from := 0; from < w.prefixes; from += 10_000 {
		files[fmt.Sprintf("prefixes%d.yaml", from)] = reach(fmt.Sprintf("local%d", from/10_000), prefixes(from, min(from+10_000, w.prefixes)))
	}
	return files
}

func localObject(name, app string) string {
	return fmt.Sprintf("---\n{apiVersion: v1, kind: Pod, metadata: {namespace: bench, name: %s, labels: {app: %s}}, spec: {nodeName: bench, containers: []}}\n", name, app)
}

func remoteObject(i int, a netip.Addr) string {
	return fmt.Sprintf("---\n{apiVersion: v1, kind: Pod, metadata: {namespace: far, name: r%d, labels: {app: app%[1]d, team: t%d}}, "+
		"spec: {nodeName: other, containers: []}, status: {podIP: %s}}\n", i, i%1000, a)
}

func teamPolicy(name string, app, team, port int) string {
	return fmt.Sprintf("---\n{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: bench, name: %s}, spec: {podSelector: {matchLabels: {app: local%d}}, "+
		"ingress: [{from: [{namespaceSelector: {}, podSelector: {matchLabels: {team: t%d}}}], ports: [{protocol: TCP, port: %d}]}]}}\n", name, app, team%1000, port)
}

func remoteAddr(i int) netip.Addr { return netip.AddrFrom4([4]byte{10, 101, byte(i >> 8), byte(i)}) }

// measureScale reports the memory and CPU time of an agent with many pods, policies and
// prefixes: at its start, and for each added object. CPU time is counted until the agent is
// idle again.
func measureScale(ctx context.Context, o options, r *report) error {
	if err := measureMemories(ctx, o, r); err != nil {
		return err
	}
	few, err := measureWorld(ctx, o, small, nil)
	if err != nil {
		return err
	}
	many, err := measureWorld(ctx, o, large, r)
	if err != nil {
		return err
	}
	r.add(line{What: "add a remote pod, CPU time", Value: many / few, Unit: "x", Baseline: fmt.Sprintf("the same with %d remote pods", small.remote), Aim: 1.5,
		Note: fmt.Sprintf("baseline %.3g ms", few)})
	return nil
}

// measureWorld measures a node and returns the CPU time for an added remote pod, in
// milliseconds. r may be nil; then the other figures are not reported.
func measureWorld(ctx context.Context, o options, w world, r *report) (remotePod float64, err error) {
	if r == nil {
		r = newReport()
	}
	n, err := startNode(ctx, o, w.name, w.files(), nil, "--ipv4-pool=10.99.0.0/16", "--tcx=false") // without TCX, so that no time for moving programs to it is counted
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, n.close()) }()
	if err := n.knows(ctx, w); err != nil {
		return 0, err
	}
	ready, err := n.atRest(ctx)
	if err != nil {
		return 0, err
	}
	size := fmt.Sprintf("%d local pods, %d policies, %d remote pods, %d prefixes", w.local, w.policies, w.remote, w.prefixes)
	r.add(line{What: "start until ready, CPU time", Value: ready.Seconds(), Unit: "s", Aim: 3, Note: size})
	for i := range w.local {
		if _, err := n.AddPod(ctx, lab.Pod{Namespace: "bench", Name: fmt.Sprintf("p%d", i)}); err != nil {
			return 0, err
		}
	}
	// The agent's background work is higher for some seconds after many ADDs. An idle share
	// from that time is too large, and so the costs would come out too small.
	if !wait.Sleep(ctx, settleTime) {
		return 0, ctx.Err()
	}
	source := filepath.Join(o.state, w.name, "source")
	pods, err := n.costs(ctx, func(i int) error {
		return os.WriteFile(filepath.Join(source, fmt.Sprintf("more%d.yaml", i)), []byte(remoteObject(w.remote+i, remoteAddr(w.remote+i))), 0o644)
	})
	if err == nil {
		w.remote += scaleRounds
		err = n.knows(ctx, w)
	}
	if err != nil {
		return 0, fmt.Errorf("add remote pods: %w", err)
	}
	r.add(line{What: "add a remote pod, CPU time", Value: quantile(pods, 0.5), Unit: "ms", Aim: 15, Note: spread(pods)})
	policies, err := n.costs(ctx, func(i int) error {
		return os.WriteFile(filepath.Join(source, fmt.Sprintf("policy%d.yaml", i)), []byte(teamPolicy(fmt.Sprintf("more%d", i), 10+i, 500+i, 9)), 0o644)
	})
	if err != nil {
		return 0, fmt.Errorf("add policies: %w", err)
	}
	r.add(line{What: "add a policy, CPU time", Value: quantile(policies, 0.5), Unit: "ms", Note: spread(policies)})
	var wall []float64
	adds, err := n.costs(ctx, func(i int) error {
		pod, err := n.PreparePod(lab.Pod{Namespace: "bench", Name: fmt.Sprintf("late%d", i)})
		if err != nil {
			return err
		}
		ms, err := timed(func() error { return n.Attach(ctx, pod) })
		wall = append(wall, ms)
		return err
	})
	if err != nil {
		return 0, fmt.Errorf("ADDs with new identities: %w", err)
	}
	r.add(line{What: "ADD with a new identity, CPU time", Value: quantile(adds, 0.5), Unit: "ms", Aim: 15, Note: spread(adds)})
	r.add(line{What: "ADD with a new identity", Value: quantile(wall, 0.5), Unit: "ms", Aim: 20, Note: "elapsed time, with the plugin; " + spread(wall)})
	return quantile(pods, 0.5), nil
}

// measureMemories reports memory and CPU time of an idle agent with two endpoints, and how
// much memory each remote pod and each prefix adds.
func measureMemories(ctx context.Context, o options, r *report) error {
	var anonymous [3]float64
	worlds := []world{{name: "two", local: 2}, {name: "pods", local: 2, remote: large.remote}, {name: "prefixes", local: 2, prefixes: large.prefixes}}
	for i, w := range worlds {
		var err error
		if anonymous[i], err = measureAtRest(ctx, o, w, r); err != nil {
			return err
		}
	}
	for i, what := range []string{"remote pod", "prefix"} {
		count := max(worlds[i+1].remote, worlds[i+1].prefixes)
		r.add(line{What: "agent memory for each " + what, Value: (anonymous[i+1] - anonymous[0]) * 1024 / float64(count), Unit: "KiB", Aim: []float64{2.5, 2}[i],
			Note: fmt.Sprintf("anonymous memory; %d of them need %.1f MiB", count, anonymous[i+1]-anonymous[0])})
	}
	return nil
}

// measureAtRest returns the anonymous memory of an idle agent, in MiB. It reports figures
// only for a world without remote pods and prefixes.
func measureAtRest(ctx context.Context, o options, w world, r *report) (anonymous float64, err error) {
	n, err := startNode(ctx, o, w.name, w.files(), nil, "--ipv4-pool=10.99.0.0/16")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, n.close()) }()
	for i := range w.local {
		if _, err := n.AddPod(ctx, lab.Pod{Namespace: "bench", Name: fmt.Sprintf("p%d", i)}); err != nil {
			return 0, err
		}
	}
	if err := errors.Join(n.waitMoved(ctx), n.knows(ctx, w)); err != nil {
		return 0, err
	}
	before, err := n.atRest(ctx)
	if err != nil {
		return 0, err
	}
	if !wait.Sleep(ctx, idleTime) {
		return 0, ctx.Err()
	}
	after, err := n.cpu()
	if err != nil {
		return 0, err
	}
	m, err := n.resident()
	if err != nil || w.remote+w.prefixes > 0 {
		return m.anonymous, err
	}
	r.add(line{What: "agent RSS, idle, 2 endpoints", Value: m.all, Unit: "MiB", Note: fmt.Sprintf("%.1f MiB are pages of the binary and its libraries", m.all-m.anonymous-m.ring)})
	r.add(line{What: "agent anonymous memory and event ring", Value: m.anonymous + m.ring, Unit: "MiB", Note: fmt.Sprintf("the mapped ring counts %.1f MiB", m.ring)})
	r.add(line{What: "agent CPU, idle, 2 endpoints", Value: 100 * (after - before).Seconds() / idleTime.Seconds(), Unit: "%", Aim: 0.3, Note: fmt.Sprintf("of one CPU, over %s", idleTime)})
	maps, err := n.agent.Maps(ctx)
	if err != nil {
		return 0, err
	}
	r.add(line{What: "kernel memory of maps", Value: float64(maps.TotalBytes) / (1 << 20), Unit: "MiB"})
	return m.anonymous, nil
}

// costs calls do scaleRounds times. It returns the agent's CPU time for each call in
// milliseconds, without the CPU time that an idle agent needs.
func (n *node) costs(ctx context.Context, do func(i int) error) (ms []float64, err error) {
	var before, after time.Duration
	idle, err := n.idleShare(ctx)
	for i := 0; i < scaleRounds && err == nil; i++ {
		if before, err = n.atRest(ctx); err != nil {
			return nil, err
		}
		begun := time.Now()
		if err = do(i); err != nil {
			return nil, err
		}
		time.Sleep(100 * time.Millisecond) // for the agent to notice the change
		after, err = n.atRest(ctx)
		ms = append(ms, 1000*((after-before).Seconds()-idle*time.Since(begun).Seconds()))
	}
	return ms, err
}

// idleShare returns the share of one CPU that the idle agent needs in a typical round. It is
// a median, like the figures from which it is subtracted. A mean would include rare work,
// such as a garbage collection, that most rounds do not have.
func (n *node) idleShare(ctx context.Context) (float64, error) {
	var shares []float64
	last, err := n.atRest(ctx)
	for err == nil && len(shares) < scaleRounds {
		begun, before := time.Now(), last
		time.Sleep(scaleRound)
		last, err = n.cpu()
		shares = append(shares, (last-before).Seconds()/time.Since(begun).Seconds())
	}
	if err != nil {
		return 0, err
	}
	return quantile(shares, 0.5), nil
}

// atRest waits until the agent is idle, and returns its CPU time so far.
func (n *node) atRest(ctx context.Context) (time.Duration, error) {
	const look, little = 100 * time.Millisecond, 2 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	last, err := n.cpu()
	for quiet := 0; err == nil && quiet < 2; quiet++ {
		if !wait.Sleep(ctx, look) {
			return 0, fmt.Errorf("wait until the agent is idle: %w; see %s", ctx.Err(), n.LogFile())
		}
		before := last
		if last, err = n.cpu(); last-before > little {
			quiet = -1
		}
	}
	return last, err
}

// cpu returns the CPU time of all threads of the agent.
func (n *node) cpu() (sum time.Duration, err error) {
	paths, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", n.Record.AgentPID))
	if err == nil && len(paths) == 0 {
		err = fmt.Errorf("the agent does not run, or the kernel has no schedstat; see %s", n.LogFile())
	}
	for _, path := range paths {
		text, failed := os.ReadFile(path)
		if errors.Is(failed, os.ErrNotExist) {
			continue // the thread ended
		}
		first, _, _ := strings.Cut(string(text), " ")
		ns, wrong := strconv.ParseInt(first, 10, 64)
		sum, err = sum+time.Duration(ns), errors.Join(err, failed, wrong)
	}
	return sum, err
}

// resident is the resident memory of a process, in MiB.
type resident struct{ all, anonymous, ring float64 }

func (n *node) resident() (m resident, err error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.Record.AgentPID))
	if err != nil {
		return m, err
	}
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps", n.Record.AgentPID))
	if err != nil {
		return m, err
	}
	ring := false
	for line := range strings.Lines(string(status) + string(maps)) {
		words := strings.Fields(line)
		if strings.Contains(words[0], "-") { // the first line of a mapping
			ring = strings.Contains(line, "bpf-map")
		}
		if len(words) < 3 || words[2] != "kB" {
			continue
		}
		kib, err := strconv.ParseFloat(words[1], 64)
		if err != nil {
			return m, fmt.Errorf("read the agent's memory: %w", err)
		}
		switch {
		case words[0] == "VmRSS:":
			m.all = kib / 1024
		case words[0] == "RssAnon:":
			m.anonymous = kib / 1024
		case words[0] == "Rss:" && ring:
			m.ring += kib / 1024
		}
	}
	return m, nil
}

// knows waits until the kernel's map has the last remote pod and the last prefix of a world.
func (n *node) knows(ctx context.Context, w world) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	m, err := ipcachemap.Open(bpf.Root{Path: n.Record.BPFRoot})
	if err != nil {
		return err
	}
	defer m.Close()
	var want []netip.Addr
	if w.remote > 0 {
		want = append(want, remoteAddr(w.remote-1))
	}
	if w.prefixes > 0 {
		want = append(want, prefix(w.prefixes-1).Addr())
	}
	for _, a := range want {
		for {
			e, found, err := m.Lookup(a)
			if err != nil {
				return err
			}
			if found && e.Identity >= uint32(identity.MinimalNumericIdentity) {
				break
			}
			if !wait.Sleep(ctx, 20*time.Millisecond) {
				return fmt.Errorf("wait until %s is in the kernel: %w; see %s", a, ctx.Err(), n.LogFile())
			}
		}
	}
	return nil
}
