package node

import (
	"strconv"
	"strings"
	"testing"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/flow/drop"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

// scrape returns the values that an agent serves to Prometheus, by name and labels.
func scrape(t *testing.T, b *box.Box) map[string]float64 {
	t.Helper()
	code, out := run(t, b, nodeCommand(t, "curl", "-sSf", "--max-time", "10", "http://127.0.0.1:9962/metrics"))
	if code != 0 {
		t.Fatalf("scraping the agent: %d, %s", code, out)
	}
	values := map[string]float64{}
	for line := range strings.Lines(out) {
		at := strings.LastIndexByte(line, ' ')
		if v, err := strconv.ParseFloat(strings.TrimSpace(line[at+1:]), 64); err == nil && line[0] != '#' {
			values[line[:at]] = v
		}
	}
	return values
}

// What was let through and what was denied is found in the metrics.
func TestPacketsAreCountedInTheMetrics(t *testing.T) {
	env := testutils.Kernel(t)
	b := box.Start(t, box.Options{BPFRoot: env.BPFRoot, AgentFlags: []string{"--prometheus-serve-addr=9962"}, Files: map[string]string{
		"pods.yaml": box.PodYAML("x", "web", "", "") + box.PodYAML("x", "client", "role=client", "") + box.PodYAML("x", "stranger", "", ""),
		"web.yaml":  webOnly,
	}})
	web := b.Add(lab.Pod{Namespace: "x", Name: "web", Ports: []lab.Port{http80}})
	client, stranger := b.Add(lab.Pod{Namespace: "x", Name: "client"}), b.Add(lab.Pod{Namespace: "x", Name: "stranger"})
	b.InForce(1)
	const passed, denied = `weir_forward_packets_total{direction="egress"}`, `weir_drop_packets_total{direction="ingress",reason="policy-default-deny"}`
	before := scrape(t, b)
	expect(t, b, "with metrics", web, client, stranger)
	after := scrape(t, b)
	if n := after[passed] - before[passed]; n < 2*5 { // of each family: the handshake, a word and its echo
		t.Errorf("%v packets passed, by the metrics", n)
	}
	if n := after[denied] - before[denied]; n < 2 || after[denied] != float64(drops(t, b)[drop.Policy][0]) {
		t.Errorf("%v packets were denied, by the metrics; the kernel has %v in all", n, drops(t, b)[drop.Policy])
	}
	for name, want := range map[string]float64{`weir_endpoints{state="ready"}`: 3, "weir_policies": 1, "weir_identities": 3} {
		if after[name] != want {
			t.Errorf("%s is %v, want %v", name, after[name], want)
		}
	}
	if after["process_start_time_seconds"] == 0 || after["weir_ipcache_prefixes"] < 6 {
		t.Errorf("no start of the process, or fewer prefixes than addresses of pods: %v", after)
	}
}
