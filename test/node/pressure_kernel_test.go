package node

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/test/box"
)

// jobsToWeb makes each new identity change the policy of web and of every tenth job.
const jobsToWeb = `
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: jobs, namespace: x}
spec:
  podSelector: {matchLabels: {role: server}}
  ingress: [{from: [{podSelector: {matchExpressions: [{key: role, operator: Exists}]}}]}]
`

// jobs is a node on which sets of pods with unique labels come and go. All sets use the same
// network namespaces, because making those takes longer than an ADD.
type jobs struct {
	*box.Box
	t    *testing.T
	pods []*lab.AttachedPod
	made int
}

func startJobs(t *testing.T, root string, size int, flags ...string) *jobs {
	b := box.Start(t, box.Options{BPFRoot: root, AgentFlags: append(flags, "--prometheus-serve-addr=9962"), Files: map[string]string{
		"pods.yaml": box.PodYAML("x", "web", "role=server", "") + box.PodYAML("x", "client", "role=client", "") + box.PodYAML("x", "stranger", "", ""),
		"jobs.yaml": jobsToWeb,
	}})
	return &jobs{Box: b, t: t, pods: prepareAll(t, b, "job", size)}
}

// next replaces the Pod objects of the last set.
func (j *jobs) next() {
	var objects strings.Builder
	for _, p := range j.pods {
		p.Name, p.ContainerID = fmt.Sprint("job-", j.made), fmt.Sprintf("%016x", j.made)
		role := "role=job"
		if j.made%10 == 0 {
			role = "role=server"
		}
		objects.WriteString(box.PodYAML("x", p.Name, role, "")) // with the unique label "pod"
		j.made++
	}
	j.Write("set.yaml", objects.String())
	j.Settle()
}

// all calls the plugin for all pods at once.
func (j *jobs) all(call func(*lab.AttachedPod) error) {
	var g errgroup.Group
	for _, p := range j.pods {
		g.Go(func() error { return call(p) })
	}
	require.NoError(j.t, g.Wait())
}

func (j *jobs) add() { j.all(func(p *lab.AttachedPod) error { return j.Attach(j.t.Context(), p) }) }
func (j *jobs) del() { j.all(func(p *lab.AttachedPod) error { return j.Detach(j.t.Context(), p) }) }

// stations returns the median time of the present set in each station.
func (j *jobs) stations() map[string]time.Duration {
	all := map[string][]int64{}
	for _, p := range j.pods {
		timeline, err := j.Agent.EndpointTimeline(j.t.Context(), "pod-name:"+p.Key())
		require.NoError(j.t, err)
		for _, s := range timeline {
			all[s.Name] = append(all[s.Name], s.DurationMicros)
		}
	}
	medians := map[string]time.Duration{}
	for name, micros := range all {
		medians[name] = time.Duration(median(micros)) * time.Microsecond
	}
	return medians
}

func median[N int64 | float64](values []N) N {
	return slices.Sorted(slices.Values(values))[len(values)/2]
}

// 20,000 pods with unique labels, 50 at a time, leave nothing and need no more memory than the
// first 10,000. The short form has 200 pods; it compares no memory, because the agent's bounded
// caches are still filling. TestB50 in pkg/identity/cache lets the numbers run out.
func TestB50PodsWithUniqueLabelsLeaveNothing(t *testing.T) {
	const size = 50
	j := startJobs(t, testutils.Kernel(t).BPFRoot, size)
	j.InForce(1)
	before, idle := quiet(t, j.Box), scrape(t, j.Box)
	web := j.Add(lab.Pod{Namespace: "x", Name: "web", Ports: []lab.Port{http80}})
	client, stranger := j.Add(lab.Pod{Namespace: "x", Name: "client"}), j.Add(lab.Pod{Namespace: "x", Name: "stranger"})
	residents := []*lab.AttachedPod{web, client, stranger}

	rounds := testmode.Size(4, 20000/size)
	samples := map[string][]float64{}
	for round := range rounds {
		j.next()
		began := time.Now()
		j.add()
		took := time.Since(began)
		ids, err := j.Agent.Identities(t.Context(), nil)
		require.NoError(t, err)
		require.Len(t, ids, before["identities"]+len(residents)+size, "round %d", round)
		logged := round%testmode.Size(1, 20) == 0
		if logged {
			t.Logf("%d ADDs took %s; medians of the stations: %v", size, took.Round(time.Millisecond), j.stations())
		}
		j.del()
		now := scrape(t, j.Box)
		now[heapGoal] -= 2 * spareHeap
		for _, name := range []string{heapGoal, resident} {
			samples[name] = append(samples[name], now[name])
		}
		if logged {
			t.Logf("after %d pods: goal of the heap %.1f MiB, resident %.1f MiB, %v goroutines", j.made, now[heapGoal]/(1<<20), now[resident]/(1<<20), now["go_goroutines"])
		}
	}

	j.Remove("set.yaml")
	j.Settle()
	expect(t, j.Box, "after all jobs", web, client, stranger)
	require.NoError(t, each(residents, func(p *lab.AttachedPod) error { return j.Detach(t.Context(), p) }))
	settles(t, j.Box, before, "after all pods")
	j.Eventually("the goroutines of the pods have ended", func() bool { return scrape(t, j.Box)["go_goroutines"] <= idle["go_goroutines"] })
	checkpoint, err := os.Stat(filepath.Join(j.Dir(), "data", "identities.json"))
	require.NoError(t, err)
	require.Less(t, checkpoint.Size(), int64(1<<20))
	t.Logf("%d pods: all counts are back: %v; the checkpoint has %d bytes", j.made, before, checkpoint.Size())
	if !testmode.Long() {
		return
	}
	for name, values := range samples {
		early, late := median(values[rounds/4:rounds/2]), median(values[3*rounds/4:])
		t.Logf("%s: median of the second quarter %.1f MiB, of the last %.1f MiB", name, early/(1<<20), late/(1<<20))
		require.LessOrEqual(t, late, 1.1*early, name)
	}
}

const (
	heapGoal  = "go_memstats_next_gc_bytes" // twice the live heap of the last collection
	spareHeap = 32 << 20                    // counts as live; see daemon/cmd/memory.go
	resident  = "process_resident_memory_bytes"
)

// The plugin waits for an agent that refuses it, so all ADDs and DELs succeed.
func TestPodsBeyondTheLimitOfRequestsTryAgain(t *testing.T) {
	j := startJobs(t, testutils.Kernel(t).BPFRoot, 6, "--requests-in-parallel=2")
	j.InForce(1)
	before := quiet(t, j.Box)
	j.add() // without a Pod object, each ADD waits two seconds for its labels
	require.Positive(t, scrape(t, j.Box)[`weir_api_refused_total{method="PUT",path="/v1/endpoint/{id}"}`])
	require.Equal(t, 6, quiet(t, j.Box)["endpoints"])
	j.del()
	settles(t, j.Box, before, "after the DELs")
}

func TestAFullTableOfConnectionsForgetsOldDNSQueriesAndOpensNothing(t *testing.T) {
	const room = 4096 // each CPU keeps up to 128 entries for itself
	b := box.Start(t, box.Options{BPFRoot: testutils.Kernel(t).BPFRoot, AgentFlags: []string{fmt.Sprint("--conntrack-entries=", room)}, Files: map[string]string{
		"pods.yaml": box.PodYAML("x", "client", "", "") + box.PodYAML("x", "server", "", ""),
		"udp.yaml":  isolate("client", "ingress: [{ports: [{port: 7, protocol: UDP}]}]"),
	}})
	client, server := b.Add(lab.Pod{Namespace: "x", Name: "client"}), b.Add(lab.Pod{Namespace: "x", Name: "server"})
	b.InForce(1)
	at := func(p *lab.AttachedPod, port uint16) netip.AddrPort { return netip.AddrPortFrom(p.Addresses[0], port) }
	listenUDP(t, server.Netns, 53) // so that it sends no ICMP errors
	tap := newTap(t, client.Netns, "eth0")
	ask := func(port uint16) { put(t, client.Netns, udpMessage(at(client, port), at(server, 53), nil).whole()) }
	answered := func(port uint16) bool {
		answers := flow(types.ProtoUDP, at(server, 53), at(client, port))
		before := len(tap.all(t, answers))
		put(t, server.Netns, udpMessage(at(server, 53), at(client, port), nil).whole())
		fence(t, b, server.Netns, tap, at(server, 53), at(client, 7))
		return len(tap.all(t, answers)) > before
	}
	const idle, busy, never = 1, 2, 3
	// The kernel can forget an entry only after its CPU has made more, so one CPU makes the idle one and the flood.
	var all, one unix.CPUSet
	require.NoError(t, unix.SchedGetaffinity(0, &all)) // testutils.Kernel has locked the thread
	for cpu := 0; one.Count() == 0; cpu++ {
		if all.IsSet(cpu) {
			one.Set(cpu)
		}
	}
	require.NoError(t, unix.SchedSetaffinity(0, &one))
	defer unix.SchedSetaffinity(0, &all)
	socket := func(port int) (c *net.UDPConn) {
		require.NoError(t, client.Netns.Do(func() (err error) { c, err = net.ListenUDP("udp4", &net.UDPAddr{Port: port}); return err }))
		t.Cleanup(func() { c.Close() })
		return c
	}
	_, err := socket(idle).WriteToUDPAddrPort(nil, at(server, 53))
	require.NoError(t, err)
	ask(busy)
	require.True(t, answered(idle))
	flood := socket(0)
	for i := range uint16(4 * room) {
		for range 2 { // the kernel would sacrifice connections of one packet, and keep the idle one
			_, err := flood.WriteToUDPAddrPort(nil, at(server, 1000+i))
			require.NoError(t, err)
		}
		if i%128 == 0 {
			require.True(t, answered(busy), "a connection in use stays")
		}
	}
	require.False(t, answered(idle), "the reply is judged as a new connection")
	require.False(t, answered(never))
	ask(idle)
	require.True(t, answered(idle), "the next request opens the connection again")
}
