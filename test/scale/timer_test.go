package scale

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils/testmode"
)

// timerCommand makes the test binary time new pods. That needs a process of its own: one that
// also runs the simulated nodes notices the CNI reply and the packet late.
const timerCommand = "time-new-pods"

var errNoPacket = errors.New("no packet of the new pod arrives")

// timing has the times since the CNI call of a new pod.
type timing struct{ Reply, Packet time.Duration }

func TestMain(m *testing.M) {
	commands := map[string]func(string, string) error{timerCommand: runTimer, watchersCommand: runWatchers}
	if len(os.Args) != 4 || commands[os.Args[1]] == nil {
		os.Exit(m.Run())
	}
	if err := commands[os.Args[1]](os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// timeNewPods adds and deletes pods on the second real node, one after the other.
func (s *simulation) timeNewPods(count int) (times []timing) {
	ctx, cancel := context.WithTimeout(s.ctx, 2*patience)
	defer cancel()
	var problem bytes.Buffer
	timer := exec.CommandContext(ctx, os.Args[0], timerCommand, s.Dir(), strconv.Itoa(count))
	timer.Stderr = &problem
	text, err := timer.Output()
	require.NoError(s, err, problem.String())
	require.NoError(s, json.Unmarshal(text, &times))
	require.Len(s, times, count)
	return times
}

// runTimer first makes sure that the server denies a pod. Without a policy in force, all times would be 0.
func runTimer(dir, count string) error {
	n, err := strconv.Atoi(count)
	if err != nil {
		return err
	}
	cluster, err := lab.Open(dir)
	if err != nil {
		return err
	}
	node, server := cluster.Nodes()[1], cluster.Record.Pods[0]
	if _, err := timeNewPod(node, "second", server, time.Second); !errors.Is(err, errNoPacket) {
		return cmp.Or(err, errors.New("a packet of a denied pod has arrived"))
	}
	times := make([]timing, n)
	for i := range times {
		if times[i], err = timeNewPod(node, "first", server, patience); err != nil {
			return err
		}
		time.Sleep(testmode.Size(0, 100*time.Millisecond))
	}
	return json.NewEncoder(os.Stdout).Encode(times)
}

// timeNewPod sends a datagram each millisecond from a new pod, which is unknown-pod until its entry has come.
func timeNewPod(node *lab.Lab, name string, server *lab.AttachedPod, limit time.Duration) (t timing, err error) {
	pod, err := node.PreparePod(lab.Pod{Namespace: "t", Name: name})
	if err != nil {
		return t, err
	}
	defer func() { err = errors.Join(err, node.DelPod(context.Background(), pod.Key())) }()
	var from, to *net.UDPConn
	for ns, c := range map[lab.Netns]**net.UDPConn{pod.Netns: &from, server.Netns: &to} {
		if err := ns.Do(func() (err error) { *c, err = net.ListenUDP("udp4", nil); return err }); err != nil {
			return t, err
		}
		defer (*c).Close()
	}
	target := netip.AddrPortFrom(server.Addresses[0], to.LocalAddr().(*net.UDPAddr).AddrPort().Port())
	began := time.Now()
	if err := node.Attach(context.Background(), pod); err != nil {
		return t, err
	}
	for t.Reply = time.Since(began); time.Since(began) < t.Reply+limit; {
		if _, err := from.WriteToUDPAddrPort([]byte{1}, target); err != nil {
			return t, err
		}
		to.SetReadDeadline(time.Now().Add(time.Millisecond))
		if _, err := to.Read(make([]byte, 1)); err == nil {
			t.Packet = time.Since(began)
			return t, nil
		}
	}
	return t, errNoPacket
}
