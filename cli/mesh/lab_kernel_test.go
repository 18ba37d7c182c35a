//go:build linux

package mesh

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	tree     = "../.."
	patience = 2 * time.Minute

	webToWest = "weir lab exec shop/web -- curl -sm3 10.78.1.3:8080"
	inLab     = "weir lab exec node -- weir mesh %s --kubeconfig /run/weir-lab/kubeconfig"
)

// twoClusters runs the commands of a lab as a user does, but in a directory of its own.
type twoClusters struct {
	t     *testing.T
	dir   string
	env   []string
	paths *strings.Replacer
}

func newTwoClusters(t *testing.T, env *testutils.Env) *twoClusters {
	c := &twoClusters{t: t, dir: filepath.Join(t.TempDir(), "lab")}
	path := []string{filepath.Dir(box.Binary(t, "weir")), filepath.Dir(apiserver.Program("kube-apiserver")), os.Getenv("PATH")}
	c.env = append(os.Environ(), "NO_PROXY=*", "no_proxy=*", "PATH="+strings.Join(path, ":"))
	c.paths = strings.NewReplacer(
		"weir lab up", "weir lab up --dir "+c.dir+" --bpffs "+env.BPFRoot,
		"weir lab", "weir lab --dir "+c.dir,
		"/run/weir-lab", c.dir,
	)

	t.Cleanup(func() {
		if l, err := lab.Open(c.dir); err == nil {
			assert.NoError(t, l.Down(context.Background()))
		}
	})
	return c
}

func (c *twoClusters) try(line string) (out string, code int) {
	cmd := exec.CommandContext(c.t.Context(), "bash", "-c", c.paths.Replace(line))
	cmd.Dir = tree
	cmd.Env = c.env
	text, _ := cmd.CombinedOutput() // the exit code tells
	return string(text), cmd.ProcessState.ExitCode()
}

func (c *twoClusters) run(want int, line string) string {
	c.t.Helper()
	out, code := c.try(line)
	require.Equal(c.t, want, code, "%s\n%s", line, out)
	return out
}

func (c *twoClusters) eventually(want int, line string) (out string) {
	c.t.Helper()
	require.NoError(c.t, await(c.t.Context(), patience, func() error {
		var code int
		out, code = c.try(line)
		if code != want {
			return fmt.Errorf("%s: exit code %d\n%s", line, code, out)
		}
		return nil
	}))
	return out
}

// clusters returns east and west.
func (c *twoClusters) clusters() (both [2]Cluster) {
	for i, name := range []string{"east", "west"} {
		l, err := lab.Open([]string{c.dir, c.dir + "/peers/west"}[i])
		require.NoError(c.t, err)

		api, err := kubeclient.New(kubeclient.Options{Kubeconfig: c.dir + "/kubeconfig", Context: name, Dial: l.Node().Dial})
		require.NoError(c.t, err)

		agent := func(ctx context.Context, args ...string) ([]byte, error) {
			return exec.CommandContext(ctx, box.Binary(c.t, "weir"), append(args, "--socket", l.Nodes()[0].Socket())...).Output()
		}
		both[i] = Cluster{API: api, Namespace: "kube-system", Agents: map[string]Agent{"only": agent}, WithoutControllers: true}
	}
	return both
}

func (c *twoClusters) join(limit time.Duration, change func(west *Cluster)) (said []string, _ error) {
	both := c.clusters()
	change(&both[1])
	plan, err := Prepare(c.t.Context(), both[0], both[1])
	require.NoError(c.t, err)

	err = plan.Apply(c.t.Context(), limit, func(line string) { said = append(said, line) })
	return said, err
}

func unchanged(*Cluster) {}

// traces returns the objects of a cluster that a join or an import has made.
func (c *twoClusters) traces(cluster Cluster) (found []string) {
	ofMesh := regexp.MustCompile(`east|west|mesh|peer`)
	kinds := append([]collection{{"/apis/" + rbacVersion, "clusterroles"}, {"/apis/apiextensions.k8s.io/v1", "customresourcedefinitions"}}, accessKinds...)
	for _, k := range append(kinds, copyKinds...) {
		all, err := kubeclient.ListAs[metav1.PartialObjectMetadata](c.t.Context(), cluster.API, filepath.Join(k.root, k.resource), "")
		require.NoError(c.t, err)
		for _, o := range all {
			if ofMesh.MatchString(fmt.Sprint(o.Name, o.Labels)) {
				found = append(found, k.resource+"/"+o.Name)
			}
		}
	}
	return found
}

func TestAMeshInALab(t *testing.T) {
	c := newTwoClusters(t, testutils.Kernel(t, apiserver.Needs("curl")...))
	page, err := os.ReadFile(tree + "/docs/mesh.md")
	require.NoError(t, err)
	block := regexp.MustCompile("(?s)```sh test=TestAMeshInALab\n(.*?)\n```").FindSubmatch(page)
	require.NotNil(t, block)

	lines := strings.Split(string(block[1]), "\n")
	for _, line := range lines[:len(lines)-1] {
		code := 0
		if _, comment, fails := strings.Cut(line, "(exit "); fails {
			_, err := fmt.Sscanf(comment, "%d)", &code)
			require.NoError(t, err)
		}
		t.Logf("%s\n%s", line, c.run(code, line))
	}

	c.statusListsTheSharedServices()
	c.leaveLeavesNothing()
	c.aFailedJoinLeavesNothing()
	if testmode.Long() {
		c.aJoinWithoutAPathIsUndone()
		c.aRepeatedJoinWidensOrIsUndone()
		c.statusSeesACut()
	}
	c.leaveNeedsNoPeerAndNoOperator()

	c.run(0, lines[len(lines)-1])
	assert.NoDirExists(t, c.dir)
}

func (c *twoClusters) statusListsTheSharedServices() {
	share := func(cluster Cluster, name string) {
		s := newObject("v1", "Service", "default", name, fields{"spec": fields{"ports": []fields{{"port": 80}}}})
		s.SetAnnotations(map[string]string{"service.cilium.io/global": "true"})
		require.NoError(c.t, cluster.API.Apply(c.t.Context(), s.path(), s.Object))
	}
	both := c.clusters()
	share(both[0], "mutual")
	share(both[1], "mutual")
	share(both[0], "here")
	share(both[1], "there")

	backends := newObject("discovery.k8s.io/v1", "EndpointSlice", "default", "mutual", fields{
		"addressType": "IPv4",
		"ports":       []fields{{"port": 8080}},
		"endpoints":   []fields{{"addresses": []string{"10.78.1.3"}}},
	})
	backends.SetLabels(map[string]string{"kubernetes.io/service-name": "mutual"})
	require.NoError(c.t, both[1].API.Apply(c.t.Context(), backends.path(), backends.Object))

	status := fmt.Sprintf(inLab, "status")
	c.eventually(0, status+" | grep -E 'default/mutual +global +0 ready +west +1 ready'")
	out := c.run(0, status)
	assert.Contains(c.t, out, "default/here is global here but not in west")
	assert.Contains(c.t, out, "default/there is global in west but not here")
	assert.NotContains(c.t, out, "default/mutual is")
	assert.Contains(c.t, out, "default/here has no ready backend")

	out = c.run(0, fmt.Sprintf(inLab, "leave west --dry-run"))
	assert.Contains(c.t, out, `default/mutual of the context "east" loses its last ready backends`)
	assert.Contains(c.t, out, "open connections")
	c.run(0, status)
}

func (c *twoClusters) aJoinWithoutAPathIsUndone() {
	c.run(0, fmt.Sprintf(inLab, "leave west"))
	c.run(0, "weir lab cut n1 n2")
	_, err := c.join(20*time.Second, unchanged)
	require.ErrorAs(c.t, err, new(*Refusal))
	require.ErrorContains(c.t, err, "the pods have no path from east to west")
	for _, cluster := range c.clusters() {
		assert.Empty(c.t, c.traces(cluster))
	}

	c.run(0, "weir lab heal")
	_, err = c.join(patience, unchanged)
	require.NoError(c.t, err)
}

func (c *twoClusters) leaveLeavesNothing() {
	both := c.clusters()
	require.Contains(c.t, c.traces(both[0]), "weirpeernodes/n2.west.mesh")
	assert.Contains(c.t, c.run(2, fmt.Sprintf(inLab, "leave wets")), "its peers are: west")

	assert.Contains(c.t, c.run(0, fmt.Sprintf(inLab, "leave west")), "neither cluster has anything")
	assert.Empty(c.t, c.traces(both[0]))
	assert.Empty(c.t, c.traces(both[1]))
	assert.Equal(c.t, "[]\n", c.run(0, fmt.Sprintf(inLab, "status -o json 2>/dev/null")))
	assert.Contains(c.t, c.run(0, fmt.Sprintf(inLab, "status -o json")), "has no peers")
	c.eventually(1, "weir lab exec node -- ip route | grep 10.78.")
}

func withoutServer(west *Cluster) { west.Servers = []string{"https://198.19.0.254:1"} }

func (c *twoClusters) aFailedJoinLeavesNothing() {
	_, err := c.join(3*time.Second, withoutServer)
	require.ErrorContains(c.t, err, "the clusters are as they were before")
	for _, cluster := range c.clusters() {
		assert.Empty(c.t, c.traces(cluster))
	}

	_, err = c.join(patience, unchanged)
	require.NoError(c.t, err)
	c.eventually(0, webToWest)
}

func (c *twoClusters) aRepeatedJoinWidensOrIsUndone() {
	_, err := c.join(patience, func(west *Cluster) { west.PodCIDRs = prefixesIn("10.79.0.0/16") })
	require.NoError(c.t, err)

	_, err = c.join(15*time.Second, withoutServer)
	require.ErrorContains(c.t, err, "east cannot read west")

	out := c.eventually(0, fmt.Sprintf(inLab, "status -o json"))
	assert.Contains(c.t, out, `"10.78.0.0/15"`)
	assert.Contains(c.t, out, `"https://198.19.0.254:6444"`)
	c.run(0, webToWest)
}

func (c *twoClusters) statusSeesACut() {
	c.run(0, "weir lab cut n1 n2")
	assert.Contains(c.t, c.eventually(1, fmt.Sprintf(inLab, "status")), "the pods of west cannot be reached")
	c.run(0, "weir lab heal")
	c.eventually(0, fmt.Sprintf(inLab, "status"))
}

func (c *twoClusters) leaveNeedsNoPeerAndNoOperator() {
	east := c.clusters()[0]
	l, err := lab.Open(c.dir)
	require.NoError(c.t, err)
	c.run(0, fmt.Sprint("kill -KILL ", l.Record.Kube.OperatorPID))
	c.run(0, "weir lab --dir /run/weir-lab/peers/west stop api")

	// Another peer keeps what all peers share.
	north := peerObject(meshapi.WeirPeer{
		ObjectMeta: metav1.ObjectMeta{Name: "north"},
		Spec:       meshapi.PeerSpec{Servers: []string{"https://198.19.0.254:1"}, Secret: "s", PodCIDRs: []string{"10.90.0.0/16"}, NodeCIDRs: []string{"198.19.0.0/24"}},
	})
	require.NoError(c.t, east.API.Apply(c.t.Context(), north.path(), north.Object))

	assert.Contains(c.t, c.run(0, fmt.Sprintf(inLab, "leave west")), "west itself was not changed")
	assert.NotContains(c.t, fmt.Sprint(c.traces(east)), "west")
	assert.Contains(c.t, c.traces(east), "clusterroles/"+agentRole)
	assert.Contains(c.t, c.run(1, fmt.Sprintf(inLab, "status")), "no operator has seen the WeirPeer north")

	c.run(0, fmt.Sprintf(inLab, "leave north"))
	assert.Empty(c.t, c.traces(east))
}
