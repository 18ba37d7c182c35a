package faults

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/api/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/util/fault"
	"github.com/weirnet/weir/test/box"
)

// node is a box that runs scripts. Its methods return a wrong state as an error, because
// planted faults and the shrinking of scripts expect one.
type node struct {
	*box.Box
	t         *testing.T
	world     world
	mesh      mesh
	points    *points
	neighbour neighbour // nil: none
	pods      [podCount]*lab.AttachedPod
	empty     box.Stock     // of the node without pods and policies
	harm      harm          // of every operation
	patience  time.Duration // for a state that stays wrong in the same way

	down     bool            // a dead agent is not started
	starting bool            // the agent has not been seen ready
	quiet    int             // the firings of traps at the last quiet point
	drifted  map[string]bool // objects that this agent may repair
	drifting bool
	numbers  map[uint16]bool // that endpoints have had
	added    int
	closers  []func() // of the neighbour
	close    func()
}

func startNode(t *testing.T, root string, flags ...string) *node {
	n := &node{t: t, world: newWorld(), patience: 20 * time.Second, drifted: map[string]bool{}, numbers: map[uint16]bool{}}
	var hosts []lab.Host
	for end := podCount; end < nodeEnd; end++ {
		hosts = append(hosts, lab.Host{Name: fmt.Sprint("h", end), Addresses: []netip.Addr{address(end, 0), address(end, 1)}})
	}
	n.Box = box.Start(t, box.Options{BPFRoot: root, Binaries: box.WithFaultPoints(t), Hosts: hosts, Files: map[string]string{"pods.yaml": n.world.podsYAML()},
		AgentFlags: slices.Concat([]string{"--conntrack-entries=4096", "--policy-check=300ms"}, flags, []string{"--policy-enforcement=default"})})
	for i := range n.pods {
		var err error
		n.pods[i], err = n.PreparePod(lab.Pod{Namespace: "x", Name: podName(i), IPs: []netip.Addr{address(i, 0), address(i, 1)}})
		require.NoError(t, err)
		require.NoError(t, n.mesh.open(i, n.pods[i].Netns))
	}
	for i, h := range n.Record.Hosts {
		require.NoError(t, n.mesh.open(podCount+i, h.Netns))
	}
	require.NoError(t, n.mesh.open(nodeEnd, n.Node()))
	n.points = newPoints(n)
	require.NoError(t, n.points.listen(n.Node()))
	n.close = sync.OnceFunc(func() {
		for _, end := range append(n.closers, n.points.close, n.mesh.close, n.Close) {
			end()
		}
	})
	t.Cleanup(n.close)
	require.NoError(t, n.await(func() (err error) { n.empty, err = n.Stock(); return err }))
	return n
}

// run runs the lines of a script, and returns how many it began.
func (n *node) run(script ...string) (int, error) {
	for i, line := range script {
		if err := n.step(strings.Fields(line)); err != nil {
			return i + 1, fmt.Errorf("%s: %w", line, err)
		}
	}
	return len(script), nil
}

// finish removes all pods and policies, and compares the node's stock with that at its start.
func (n *node) finish() error {
	n.points.locked(func() { clear(n.points.traps) })
	script := []string{"back", "remote none", "role none"}
	for i := range podCount {
		script = append(script, fmt.Sprint("del ", i))
	}
	for _, name := range policyNames {
		script = append(script, "unpolicy "+name)
	}
	if _, err := n.run(script...); err != nil {
		return fmt.Errorf("at the end, %w", err)
	}
	return n.await(func() error {
		now, err := n.Stock()
		for name, count := range now {
			if count > n.empty[name] {
				return fmt.Errorf("at the end, the node has more than at its start: %v", now.Differs(n.empty))
			}
		}
		return err
	})
}

// evidence returns the last fault points and the end of the agent's log.
func (n *node) evidence() (text string) {
	n.points.locked(func() { text = strings.Join(n.points.trail, "\n") })
	return text + "\n\n" + n.LogTail(20)
}

// step does one operation and waits for its quiet point.
func (n *node) step(op []string) error {
	switch op[0] {
	case "arm":
		n.points.arm(strings.Join(op[3:], " "), op[1], number(op[2]), 0)
		return nil
	case "plant":
		n.points.arm(strings.Join(op[2:], " "), fault.Skip, number(op[1]), number(op[1]))
		return nil
	}
	down := op[0] == "down"
	if down {
		op = op[1:]
	}
	before := n.world
	after, possible := before.after(op)
	if !possible {
		return nil
	}
	h := n.harm
	if n.drifting = op[0] == "drift"; n.drifting {
		h = drifts[op[1]].harm
	}
	n.world = after
	n.mesh.expect(&before, &after, h, down || n.points.mayKill())
	if down {
		if err := n.halt(unix.SIGKILL); err != nil {
			return err
		}
	}
	if err := n.perform(op, &before); err != nil {
		return err
	}
	return n.settle()
}

func (n *node) settle() error {
	n.down = false
	return n.await(func() error {
		n.quiet = n.points.firings()
		if err := n.check(); err != nil || n.points.firings() != n.quiet {
			return errors.Join(err, errIf(err == nil, "a trap has just fired"))
		}
		return nil
	})
}

func errIf(wrong bool, format string, args ...any) error {
	if wrong {
		return fmt.Errorf(format, args...)
	}
	return nil
}

func (n *node) perform(op []string, before *world) error {
	ctx := n.t.Context()
	if byNeighbour(op) {
		return n.neighbour.perform(op)
	}
	switch op[0] {
	case "add":
		return n.add(number(op[1]), before)
	case "del":
		return n.del(number(op[1]))
	case "label", "port", "remote", "role":
		n.Write("pods.yaml", n.world.podsYAML())
	case "deny-response":
		return n.request(func() error { return n.Agent.ChangeSettings(ctx, map[string]string{op[0]: op[1]}) })
	case "mode", "audit":
		settings := gen.EndpointSettings{Enforcement: gen.EndpointEnforcement(op[2])}
		if op[0] == "audit" {
			settings = gen.EndpointSettings{Audit: new(op[2] == "true")}
		}
		return n.request(func() error {
			_, err := n.Agent.ChangeEndpoint(ctx, "pod-name:x/"+podName(number(op[1])), settings)
			return err
		})
	case "policy":
		text := policy{op[2], op[3], op[4], op[5]}.yaml(op[1])
		if byAPI(op[1]) {
			return n.request(func() error { _, err := n.Agent.PutPolicy(ctx, op[1]+".yaml", []byte(text)); return err })
		}
		n.Write(op[1]+".yaml", text)
	case "unpolicy":
		if byAPI(op[1]) {
			return n.request(func() error {
				if _, err := n.Agent.DeletePolicy(ctx, kindOf(op[1]), "x", op[1]); v1.CodeOf(err) != v1.CodeNotFound {
					return err
				}
				return nil // an interrupted attempt has deleted it
			})
		}
		n.Remove(op[1] + ".yaml")
	case "break":
		n.Write(op[1]+".yaml", "kind: [\x00")
	case "away":
		return os.Rename(n.Source, n.Source+".away")
	case "back":
		return os.Rename(n.Source+".away", n.Source)
	case "restart":
		n.Record.AgentArgs[len(n.Record.AgentArgs)-1] = "--policy-enforcement=" + op[1]
		return n.halt(unix.SIGTERM)
	case "kill":
		return n.halt(unix.SIGKILL)
	case "reboot":
		return errors.Join(n.halt(unix.SIGKILL), n.repeat(n.loseBoot))
	case "drift":
		return n.drift(op[1], number(op[2]))
	default:
		return errors.New("there is no such operation")
	}
	return nil
}

// loseBoot removes the state that does not outlive a boot.
func (n *node) loseBoot() error {
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
	defer cancel()
	out, err := box.OutputIn(n.Node(), exec.CommandContext(ctx, n.Record.Agent, append([]string{"cleanup", "--keep-data"}, n.Record.AgentArgs...)...))
	return errIf(err != nil, "cleanup: %w: %s", err, out)
}

// add acts as a runtime does: after a failed ADD it calls DEL, and tries a new container.
func (n *node) add(i int, before *world) error {
	for after := n.world; ; {
		n.down = false
		n.added++
		n.pods[i].ContainerID = fmt.Sprintf("%016x", n.added)
		pod := *n.pods[i] // the lab reads the original meanwhile
		if done, err := n.attempt(func() error { return n.Attach(n.t.Context(), &pod) }); err != nil {
			return err
		} else if done {
			return pod.Netns.Do(forgetNeighbours)
		}
		n.world = *before
		n.mesh.expect(&after, before, n.harm, true)
		if err := n.del(i); err != nil {
			return err
		}
		if err := n.settle(); err != nil {
			return fmt.Errorf("after the DEL of a failed ADD: %w", err)
		}
		n.world = after
		n.mesh.expect(before, &after, n.harm, true)
	}
}

// forgetNeighbours spares a pod the wait of a second: it has asked for its gateway during its ADD.
func forgetNeighbours() error {
	all, err := netlink.NeighList(0, netlink.FAMILY_ALL)
	for _, n := range all {
		if n.State&(netlink.NUD_INCOMPLETE|netlink.NUD_FAILED) != 0 {
			_ = netlink.NeighDel(&n) // it may be gone
		}
	}
	return err
}

func (n *node) del(i int) error {
	return n.repeat(func() error { return n.Detach(n.t.Context(), n.pods[i]) })
}

// repeat makes a call until it succeeds.
func (n *node) repeat(call func() error) error {
	for {
		if done, err := n.attempt(call); done || err != nil {
			return err
		}
	}
}

// request calls the agent until it succeeds.
func (n *node) request(call func() error) error {
	for n.down = false; ; {
		if err := n.await(n.ready); err != nil {
			return err
		}
		if done, err := n.attempt(call); done || err != nil {
			return err
		}

		// Until the agent repeats a failed build, the same call reports the same failure.
		if err := n.await(n.enforcesLastRevision); err != nil {
			return err
		}
	}
}

func (n *node) enforcesLastRevision() error {
	r, err := n.Agent.PolicyRevision(n.t.Context())
	return errors.Join(err, errIf(r.Realized < r.Revision, "a failed build is not repeated"))
}

// attempt makes a call, which may fail once for each firing of a trap.
func (n *node) attempt(call func() error) (done bool, _ error) {
	var failure error
	ended := make(chan struct{})
	go func() { defer close(ended); failure = call() }()
	defer func() { <-ended }() // every call has a timeout
	for tick := time.Tick(10 * time.Millisecond); ; {
		select {
		case <-tick:
			if err := n.supervise(); err != nil {
				return false, err
			}
		case <-ended:
			if failure == nil {
				return true, nil
			}
			n.quiet++
			return false, errIf(n.quiet > n.points.firings(), "the call failed without a fault: %w", failure)
		}
	}
}

// halt ends the agent, and keeps it down.
func (n *node) halt(signal unix.Signal) error {
	pid := n.Record.AgentPID
	n.down = true
	n.points.locked(func() { n.points.excused[pid] = true })
	_ = unix.Kill(pid, signal) // a trap may have been faster
	return n.await(func() error { return errIf(unix.Kill(pid, 0) == nil, "the agent does not end") })
}

// supervise starts a dead agent again.
func (n *node) supervise() error {
	pid := n.Record.AgentPID
	if n.down || unix.Kill(pid, 0) == nil {
		return nil
	}
	var excused bool
	n.points.locked(func() { excused = n.points.excused[pid] })
	if !excused {
		return errors.New("the agent ended by itself")
	}
	_ = n.mesh.probe("while the agent was dead")
	if n.starting = true; !n.drifting {
		clear(n.drifted)
	}
	return n.StartAgent()
}

func (n *node) ready() error {
	s, err := n.Agent.Status(n.t.Context())
	if err != nil || !s.Ready {
		return errors.Join(errors.New("the agent is not ready"), err)
	}
	n.starting = false
	return nil
}

// errFinal marks a wrong state that waiting cannot change.
var errFinal = errors.New("for good")

// await waits until a condition returns nil.
func (n *node) await(condition func() error) error {
	var last string
	for began, changed := time.Now(), time.Now(); ; time.Sleep(min(5*time.Millisecond+time.Since(began)/5, 250*time.Millisecond)) {
		if err := n.supervise(); err != nil {
			return err
		}
		err := condition()
		if wrong := n.mesh.violation(); wrong != nil {
			return wrong
		}
		if err == nil || errors.Is(err, errFinal) {
			return err
		}
		if err.Error() != last || n.starting && time.Since(began) < time.Minute {
			last, changed = err.Error(), time.Now()
		}
		if time.Since(changed) > n.patience || time.Since(began) > 3*time.Minute {
			return err
		}
	}
}
