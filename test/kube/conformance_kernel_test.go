//go:build kube

package kube

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const conformanceTests = 30 // 24 standard and 6 experimental

var conformanceResult = regexp.MustCompile(`(PASS|FAIL|SKIP): TestSuite/\w+ \(.*\)`)

func TestConformance(t *testing.T) {
	box.Must(t, exec.CommandContext(t.Context(), "./programs.sh", "conformance"))
	c := startSeveral(t, 2, os.Getenv("ROUTING"), extras{ // two pods in their node's network have the same ports
		programs: "agnhost-conformance=/agnhost bash",
		drops:    true, // the suite takes only a timeout for a denial
		stays:    true,
	})
	for _, n := range c.nodes {
		c.must("ctr -a " + n.dir + "/run/containerd/containerd.sock -n k8s.io images tag " + agnhost + " registry.k8s.io/e2e-test-images/agnhost:2.45")
	}
	c.must(`crd=$(dirname "$(realpath "$(command -v conformance.test)")")/../crd.yaml
		kubectl create -f "$crd"; kubectl wait --for=condition=Established --timeout=3m -f "$crd"`)

	c.runConformanceSuite()
	if c.must("kubectl -n network-policy-conformance-gryffindor exec harry-potter-0 -c harry-potter-client -- /agnhost sctp") == "real\n" {
		t.Log("SCTP used the kernel's sockets")
	} else {
		t.Log("this kernel lacks SCTP, so it was imitated on raw sockets: the run shows no conformance for SCTP")
	}
	t.Log(c.must("bin/weir status --all-nodes"))
}

// runConformanceSuite runs the tests that FOCUS matches, each once, and logs their results.
func (c *cluster) runConformanceSuite() {
	log, begin := filepath.Join(c.reports, "suite.log"), time.Now()
	c.t.Logf("the suite writes to %s", log)
	err := c.command(c.t.Context(), `exec conformance.test -test.v -test.timeout=90m -test.run="TestSuite/($FOCUS)" >"$REPORTS/suite.log" 2>&1`).Run()
	assert.NoError(c.t, err, apiserver.Tail(log))

	text, err := os.ReadFile(log)
	require.NoError(c.t, err)
	results := conformanceResult.FindAllString(string(text), -1)
	require.NotEmpty(c.t, results, "no test ran")
	want := conformanceTests
	if os.Getenv("FOCUS") != "" {
		want = len(results)
	}
	summary := strings.Join(results, "\n")
	passed := strings.Count(summary, "PASS:")
	c.t.Logf("\n%s\n%d of %d tests passed in %s", summary, passed, want, time.Since(begin).Round(time.Second))
	assert.Equal(c.t, want, passed)
}
