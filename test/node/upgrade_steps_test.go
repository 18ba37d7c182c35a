package node

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	hooks "github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/test/box"
)

// httpRule is a policy that needs the proxy.
const httpRule = `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: http, namespace: x},
  spec: {endpointSelector: {matchLabels: {pod: more-0}}, ingress: [{toPorts: [{ports: [{port: "80", protocol: TCP}], rules: {http: [{method: GET}, {method: PUT}]}}]}]}}`

// openWebPort is a policy that lets everybody reach a TCP port of the web pod.
func openWebPort(name string, port int) string {
	return fmt.Sprintf(`---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: %s, namespace: x},
  spec: {podSelector: {matchLabels: {pod: web}}, ingress: [{ports: [{port: %d}]}]}}
`, name, port)
}

// downgradeAndReturn converts the node for a release, changes policies under it, and upgrades again.
func downgradeAndReturn(t *testing.T, b *box.Box, release string, layout int, web, client, stranger *lab.AttachedPod) {
	ports := []lab.Port{{Port: 81, Proto: http80.Proto}, {Port: 82, Proto: http80.Proto}, {Port: 83, Proto: http80.Proto}}
	b.Serve(web.Netns, ports...)
	requireOpen := func(when string, open ...uint16) {
		for _, port := range ports {
			all, some := reaches(b, stranger, web, port)
			want := slices.Contains(open, port.Port)
			require.Equal(t, []bool{want, want}, []bool{all, some}, "%s: port %s is open", when, port)
		}
	}
	current := b.Record.Agent
	convert := func() (int, string) { return runAgentCommand(t, b, "convert", "--to", strconv.Itoa(layout)) }
	start := func(agent string) {
		b.Record.Agent = agent
		restart(t, b)
		b.Eventually("all endpoints ready", allReady(t, b, 20))
	}
	tr := startTraffic(t, b, web, client, stranger)
	applyPolicy(t, b, httpRule+"\n"+openWebPort("changed", 81)+openWebPort("deleted", 82))
	policies := []string{"changed", "client-ingress", "deleted", "http", "web", "web-egress"}
	deletePolicy := func(kind, name string) {
		_, err := b.Agent.DeletePolicy(t.Context(), kind, "x", name)
		require.NoError(t, err)
		policies = slices.DeleteFunc(policies, func(p string) bool { return p == name })
		awaitPolicies(t, b, policies...)
	}
	awaitPolicies(t, b, policies...)
	awaitTCX(t, b)
	numbers := facts(t, b)
	require.NoError(t, b.StopAgent())
	for range 2 { // it may be repeated
		code, out := convert()
		require.Zero(t, code, out)
	}
	start(filepath.Join(box.FormerBinaries(t, release), "weir-agent"))
	awaitPolicies(t, b, policies...)
	requireNothingSetAside(t, b)
	require.Equal(t, numbers, facts(t, b))
	expect(t, b, "after the downgrade", web, client, stranger)
	requireOpen("after the downgrade", 81, 82)
	applyPolicy(t, b, openWebPort("changed", 83))
	deletePolicy("NetworkPolicy", "deleted")
	requireOpen("after changes under the release", 83)
	checkAndCount(t, tr, "over the downgrade")

	tr = startTraffic(t, b, web, client, stranger)
	require.NoError(t, b.StopAgent())
	start(current)
	awaitPolicies(t, b, policies...)
	requireNothingSetAside(t, b)
	requireOpen("after the second upgrade", 83)
	checkAndCount(t, tr, "over the second upgrade")
}

// runAgentCommand runs the box's agent with its flags, and kills it if it does not end.
func runAgentCommand(t *testing.T, b *box.Box, words ...string) (int, string) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	return run(t, b, exec.CommandContext(ctx, b.Record.Agent, append(words, b.Record.AgentArgs...)...))
}

func applyPolicy(t *testing.T, b *box.Box, text string) {
	t.Helper()
	_, err := b.Agent.PutPolicy(t.Context(), "policy.yaml", []byte(text))
	require.NoError(t, err)
}

// awaitPolicies waits until exactly the policies of these sorted names are in the kernel.
// Unlike Box.InForce, it works with the first release.
func awaitPolicies(t *testing.T, b *box.Box, names ...string) {
	t.Helper()
	b.Eventually(fmt.Sprintf("the policies %v are in force", names), func() bool {
		list, err := b.Agent.Policies(t.Context())
		require.NoError(t, err)
		var have []string
		for _, p := range list.Policies {
			have = append(have, p.Ref.Name)
		}
		slices.Sort(have)
		revision, err := b.Agent.PolicyRevision(t.Context())
		require.NoError(t, err)
		return slices.Equal(have, names) && revision.Realized >= list.Revision
	})
}

// awaitTCX waits until the programs of all pods have moved, as on a node that has run for a while.
func awaitTCX(t *testing.T, b *box.Box) {
	b.Eventually("the programs are attached by TCX", func() bool {
		all := true
		require.NoError(t, b.Node().Do(func() error {
			links, _, err := upkeep.PodLinks()
			for _, l := range links {
				moved, failed := hooks.Moved(l.Index, true)
				all = all && moved && failed == nil
			}
			return err
		}))
		return all
	})
}

func requireNothingSetAside(t *testing.T, b *box.Box) {
	t.Helper()
	files, err := atomicfile.ListAside(b.Dir())
	require.NoError(t, err)
	require.Empty(t, files)
	require.Empty(t, subjects(t, b, "map-set-aside"))
}

// storedState returns the names of the pins and the content of the data directory.
func storedState(t *testing.T, b *box.Box) map[string]string {
	state := map[string]string{}
	for _, dir := range []string{b.Record.BPFRoot, filepath.Join(b.Dir(), "data")} {
		require.NoError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			var text []byte
			if err == nil && dir != b.Record.BPFRoot && !entry.IsDir() {
				text, err = os.ReadFile(path)
			}
			state[path] = string(text)
			return err
		}))
	}
	return state
}

// checkAndCount ends the traffic, of which nothing allowed may be lost and nothing denied may arrive.
func checkAndCount(t *testing.T, tr *traffic, when string) {
	t.Helper()
	tr.check(t, when)
	t.Logf("%s: %d allowed datagrams", when, tr.arrive[0].count.Load()+tr.arrive[1].count.Load())
}

// refusesNewer starts an agent over a file of a newer version, and then puts the present file back.
func (w *town) refusesNewer(file string) {
	const newer = `{"version":2,"of-the-future":[1]}`
	present, missing := os.ReadFile(file) // not every lost file is written again
	require.NoError(w.t, os.WriteFile(file, []byte(newer), 0o600))
	code, out := runAgentCommand(w.t, w.Box)
	require.Equal(w.t, 1, code, out)
	require.Contains(w.t, out, file)
	after, err := os.ReadFile(file)
	require.NoError(w.t, err)
	require.Equal(w.t, newer, string(after))
	require.NoError(w.t, os.Remove(file))
	if missing == nil {
		require.NoError(w.t, os.WriteFile(file, present, 0o600))
	}
}
