package flows

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/pkg/api/client"
	"github.com/weirnet/weir/test/box"
)

// churn gives one address to 200 pods in turn. Each sends 500 flows from a port that tells its name.
func (s *site) churn(t *testing.T) {
	const pods, each, firstPort = 200, 500, 2000

	// The flows of a deleted pod wait for the next sweep. If a full table pushes them out before, they get no end.
	require.NoError(t, s.KillAgent())
	s.Record.AgentArgs = append(s.Record.AgentArgs, fmt.Sprint("--conntrack-entries=", pods*each))
	require.NoError(t, s.StartReady(box.WaitReady))

	var objects strings.Builder
	for i := range pods {
		objects.WriteString(box.PodYAML("churn", fmt.Sprint("p", firstPort+i), "", ""))
	}
	s.Write("churn.yaml", objects.String())
	s.Settle()
	started, done := make(chan struct{}), make(chan error, 1)
	var got, lost uint64
	var read atomic.Uint64 // their sum
	recorded := &recording{seen: map[[2]uint16]bool{}}
	go func() {
		p := gen.GetFlowsParams{Follow: true, Until: new(time.Now().Add(30 * time.Minute)),
			Allow: new(fmt.Sprintf(`[{"protocol":["udp"],"source_ip":["%s"]}]`, s.web.Addresses[0]))}
		done <- s.Agent.Flows(t.Context(), p, func() { close(started) }, client.Decoding("read the flows", func(e gen.Event) error {
			if lost += e.Lost; e.Lost == 0 {
				if got++; e.Source.Pod != fmt.Sprint("churn/p", e.Source.Port) || e.Destination.Pod != "t/far" {
					return fmt.Errorf("wrong name in %+v", e)
				}
				if err := recorded.add(e); err != nil {
					return err
				}
			}
			if read.Store(got + lost); got+lost >= 2*pods*each { // a verdict and an end
				return io.EOF
			}
			return nil
		}))
	}()
	select {
	case <-started:
	case err := <-done:
		t.Fatal("the stream of flows did not start:", err)
	}
	for i := range pods {
		pod := s.Add(lab.Pod{Namespace: "churn", Name: fmt.Sprint("p", firstPort+i), IPs: s.web.Addresses})
		spray(t, pod, firstPort+i, s.far.Addresses[0], each)
		require.NoError(t, s.DelPod(t.Context(), pod.Key()))
		// The reader may lag by five pods, whose flows fit into the history.
		await(t, "the reader", func() bool { return len(done) > 0 || int(read.Load()) >= 2*each*(i-5) })
	}
	await(t, "the last flows", func() bool { return len(done) > 0 })
	require.ErrorIs(t, <-done, io.EOF)
	t.Logf("%d flows with the right name, %d lost", got, lost)
	require.Equal(t, pods*each, len(recorded.seen), "recorded connections")
	s.replayChurn(t, recorded)
}

// closing denies port 7 to all pods of the churn, and every port to one of them.
const closing = `apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata: {name: far, namespace: t}
spec:
  endpointSelector: {matchLabels: {pod: far}}
  ingress:
  - fromEntities: [all]
  ingressDeny:
  - toPorts: [{ports: [{port: "7", protocol: UDP}]}]
  - fromEndpoints: [{matchLabels: {pod: p2100, io.kubernetes.pod.namespace: churn}}]
---
`

// recording holds one flow of each connection of the churn.
type recording struct {
	lines  bytes.Buffer
	seen   map[[2]uint16]bool // by both ports
	denied []string           // by closing
}

// add keeps the verdict of a connection, or its end if that comes first.
func (r *recording) add(e gen.Event) error {
	from, to := e.Source.Port, e.Destination.Port
	if r.seen[[2]uint16{from, to}] {
		return nil
	}
	r.seen[[2]uint16{from, to}] = true
	if from == 2100 || to == 7 {
		r.denied = append(r.denied, fmt.Sprintf("churn/p%d t/cache %d/UDP allow deny 1", from, to))
	}
	return json.NewEncoder(&r.lines).Encode(e)
}

// childrenCPU is the CPU time of the commands that have ended.
func childrenCPU() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_CHILDREN, &u) // cannot fail with these arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// replayChurn judges the recording with and without closing, and logs the time.
func (s *site) replayChurn(t *testing.T, r *recording) {
	file := t.TempDir() + "/flows.jsonl"
	require.NoError(t, os.WriteFile(file, r.lines.Bytes(), 0o600))
	args, began := "policy diff -o json --replay "+file+folders(t, policies, closing+policies), time.Now()
	cpu := childrenCPU()
	out := s.weir(t, 1, args)
	t.Logf("replayed %d recorded flows (%d MB) in %.2f s, with %.2f s of CPU; the aim is 5 s",
		len(r.seen), r.lines.Len()/1e6, time.Since(began).Seconds(), (childrenCPU() - cpu).Seconds())

	var result replay.Result
	require.NoError(t, json.Unmarshal([]byte(out), &result))
	require.Empty(t, result.Unjudged)
	require.EqualValues(t, len(r.seen), result.Judged)
	var changes []string
	for _, c := range result.Changes {
		changes = append(changes, fmt.Sprintf("%s %s %s %s %s %d", c.From, c.To, c.Port, c.Old.Verdict, c.New.Verdict, c.Count))
		require.Regexp(t, `t/far ingressDeny.*p.yaml:(9|10)\)`, c.New.Ingress)
	}
	require.ElementsMatch(t, r.denied, changes)
}
