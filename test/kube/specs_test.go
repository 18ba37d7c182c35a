//go:build kube

package kube

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/test/kube/apiserver"
)

const three = `default-deny-all|egress access on one named port|deny ingress access to updated pod`

// choices are the values of FOCUS that are not regular expressions.
var choices = map[string]struct {
	focus string
	specs int
}{
	"":      {"", 48},
	"three": {three, 3},
	"dozen": {three + `|default-deny-ingress|PodSelector with MatchExpressions|from updated namespace|enforce except clause|` +
		`enforce updated policy|Ingress, Egress specified together|specifies only UDP|deny egress from pods based`, 12},
}

var specLabels = regexp.MustCompile(` ?\[.*?\]`)

// runSpecs runs the upstream NetworkPolicy specs.
func (c *cluster) runSpecs() {
	choice, known := choices[os.Getenv("FOCUS")]
	if !known {
		choice.focus = os.Getenv("FOCUS")
	}
	c.runSuite("netpol.test", choice.focus, "Feature:SCTPConnectivity", choice.specs)
}

// runSuite runs upstream specs, each once, and logs their results. Their output is specs.log, their report junit.xml.
// specs is their number; 0: not known.
func (c *cluster) runSuite(program, focus, skip string, specs int) {
	log, begin := filepath.Join(c.reports, "specs.log"), time.Now()
	c.t.Logf("the specs write to %s", log)
	cmd := c.command(c.t.Context(), `exec ginkgo --procs="$PROCS" --focus="$FOCUS" --skip="$SKIP" --fail-on-empty --timeout=2h --no-color --silence-skips \
		--output-dir="$REPORTS" --junit-report=junit.xml "$(command -v "$SUITE")" -- --kubeconfig="$KUBECONFIG" --provider=skeleton \
		--num-nodes="$NODES" >"$REPORTS/specs.log" 2>&1`)
	cmd.Env = append(cmd.Env, fmt.Sprint("NODES=", len(c.nodes)), "SUITE="+program, "FOCUS="+focus, "SKIP="+skip, "PROCS="+cmp.Or(os.Getenv("PROCS"), "4"))
	assert.NoError(c.t, cmd.Run(), apiserver.Tail(log))

	var report struct {
		Specs []struct {
			Name    string  `xml:"name,attr"`
			Status  string  `xml:"status,attr"`
			Seconds float64 `xml:"time,attr"`
			Failure string  `xml:"failure"`
		} `xml:"testsuite>testcase"`
	}
	text, err := os.ReadFile(filepath.Join(c.reports, "junit.xml"))
	require.NoError(c.t, err)
	require.NoError(c.t, xml.Unmarshal(text, &report))
	var lines []string
	passed := 0
	for _, s := range report.Specs {
		if s.Status == "skipped" || !strings.HasPrefix(s.Name, "[It]") {
			continue
		}
		if s.Status == "passed" {
			passed++
		}
		lines = append(lines, fmt.Sprintf("%s%s (%.0f s) %s", s.Status, specLabels.ReplaceAllString(s.Name, ""), s.Seconds, s.Failure))
	}
	slices.Sort(lines)
	want := cmp.Or(specs, len(lines)) // a spec that skips itself must not go unnoticed
	c.t.Logf("\n%s\n%d of %d specs passed in %s", strings.Join(lines, "\n"), passed, want, time.Since(begin).Round(time.Second))
	assert.Equal(c.t, want, passed)
}
