//go:build kube

package kube

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	mcsPage  = "docs/mesh.md"
	mcsSpecs = 28
)

func TestMultiClusterServicesConformance(t *testing.T) {
	m := startMesh(t, extras{images: "build/weir-image.tar " + packMCSImages(t) + "/*.tar"})
	m.join()
	m.must(m.commands(mcsPage, "Turn it on"))
	for _, c := range []*cluster{m.east, m.west} {
		c.must(fmt.Sprintf(`kubectl -n kube-system create configmap coredns --from-file=Corefile=%q
			kubectl apply -f test/kube/testdata/mcs/coredns.yaml`, writeCorefile(t)))
	}
	for _, c := range []*cluster{m.east, m.west} {
		c.must("kubectl -n kube-system rollout status deployment/coredns")
	}

	m.runMCSSuite()
	m.leaveWithExports()
}

// packMCSImages returns a folder with the images that the suite names. They have Debian's programs.
func packMCSImages(t *testing.T) string {
	dir := t.TempDir()
	pack := exec.CommandContext(t.Context(), "bash", "-ec", `./programs.sh mcs
		../../install/image.sh docker.io/alpine/socat:1.7.4.4 "$0/socat.tar" socat
		../../install/image.sh docker.io/nicolaka/netshoot:v0.15 "$0/netshoot.tar" dash=/bin/sh nc.openbsd=/bin/nc nslookup
		../../install/image.sh localhost/coredns:test "$0/coredns.tar" "$1"`, dir, apiserver.Program("coredns"))
	box.Must(t, pack)
	return dir
}

// mcsBlocks returns the page's blocks in a language.
func mcsBlocks(t *testing.T, language string) (out []string) {
	page, err := os.ReadFile(filepath.Join(tree, mcsPage))
	require.NoError(t, err)
	for _, block := range regexp.MustCompile("(?s)```"+language+" test=\\w+\n(.*?)```").FindAllSubmatch(page, -1) {
		out = append(out, string(block[1]))
	}
	require.NotEmpty(t, out, "%s has no block of %s", mcsPage, language)
	return out
}

// writeCorefile returns a file with the page's settings of the plugin kubernetes.
func writeCorefile(t *testing.T) string {
	plugin := mcsBlocks(t, "text")[0]
	file := filepath.Join(t.TempDir(), "Corefile")
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, ". {\nerrors\nready\n%s\n}\n", plugin), 0o600))
	return file
}

// runMCSSuite runs the specs that FOCUS matches, and logs their results. The optional ones must pass too.
func (m *mesh) runMCSSuite() {
	log := filepath.Join(m.reports, "suite.log")
	m.t.Logf("the suite writes to %s", log)
	err := m.command(m.t.Context(), `cd "$REPORTS"; exec mcs.test -kubeconfig="$KUBECONFIG" -contexts=east,west -project=weir -test.timeout=90m \
		-ginkgo.v -ginkgo.no-color -ginkgo.focus="$FOCUS" -ginkgo.json-report=specs.json >suite.log 2>&1`).Run()
	assert.NoError(m.t, err, apiserver.Tail(log))

	var report []struct {
		SpecReports []struct {
			LeafNodeType, LeafNodeText, State string
			LeafNodeLabels                    []string
			ContainerHierarchyLabels          [][]string
			ContainerHierarchyTexts           []string
		}
	}
	text, err := os.ReadFile(filepath.Join(m.reports, "specs.json"))
	require.NoError(m.t, err)
	require.NoError(m.t, json.Unmarshal(text, &report))

	counts := map[string]int{}
	for _, spec := range report[0].SpecReports {
		if spec.LeafNodeType != "It" {
			continue
		}
		kind := "optional"
		if slices.Contains(slices.Concat(append(spec.ContainerHierarchyLabels, spec.LeafNodeLabels)...), "Required") {
			kind = "required"
		}
		counts[kind+" "+spec.State]++
		m.t.Log(kind, spec.State, strings.Join(spec.ContainerHierarchyTexts, ""), spec.LeafNodeText)
	}

	m.t.Log(counts)
	if os.Getenv("FOCUS") == "" {
		assert.Equal(m.t, mcsSpecs, counts["required passed"]+counts["optional passed"])
	}
}

// leaveWithExports shows that only a cluster's own exports outlast its last peer.
func (m *mesh) leaveWithExports() {
	const ours = "kubectl get -A -o name -l weir.net/mesh-service services,endpointslices,serviceimports"
	for _, c := range []*cluster{m.east, m.west} {
		c.must("kubectl create namespace shop")
		c.Apply(strings.Join(mcsBlocks(m.t, "yaml"), "---\n"))
	}
	m.eventually(`test "$(kubectl -n shop get serviceimport api -o jsonpath='{.status.clusters[*].cluster}')" = "east west"`)
	require.NotEmpty(m.t, m.must(ours))

	m.must("weir mesh leave west")
	for name, c := range map[string]*cluster{"east": m.east, "west": m.west} {
		c.eventually(`test "$(kubectl -n shop get serviceimport api -o jsonpath='{.status.clusters[*].cluster}')" = ` + name)
		c.must("kubectl -n shop delete serviceexport api")
		c.eventually(`left=$(` + ours + `); test -z "$left"`)
	}

	m.must(m.commands(mcsPage, "Turn it off"))
}
