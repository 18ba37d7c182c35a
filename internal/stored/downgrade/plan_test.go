package downgrade

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/filesource/lastgood"
	"github.com/weirnet/weir/pkg/source"
)

const (
	policyID   = "CiliumNetworkPolicy/x/p"
	policyFile = "CiliumNetworkPolicy_x_p.yaml"
	pod        = "{apiVersion: v1, kind: Pod, metadata: {name: a, namespace: x}}"
)

func policy(rules string) string {
	return "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: p, namespace: x}, spec: {endpointSelector: {}, " + rules + "}}"
}

var denyAll = policy("ingress: [{}]")

// node is the state of a stopped agent with one policy of the API and one file in its folder.
type node struct {
	data, state, file string
	store             *lastgood.Store
}

func write(t *testing.T, path, text string) {
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
}

func newNode(t *testing.T, apiText, fileName, fileText string) node {
	folder := t.TempDir()
	n := node{data: t.TempDir(), state: t.TempDir(), file: filepath.Join(folder, fileName)}
	write(t, n.file, fileText)
	var err error
	n.store, err = lastgood.Open(lastgood.Config{Dir: n.data, StateDir: n.state, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	api, err := n.store.PutAPI(policyID, []byte(apiText))
	require.NoError(t, err)
	file, err := n.store.Put(n.file, []byte(fileText))
	require.NoError(t, err)
	file.Objects, file.Policies = 1, []lastgood.Policy{{ID: "NetworkPolicy/x/in-file"}}
	require.NoError(t, n.store.Commit(&lastgood.Index{
		API:     map[string]*lastgood.File{policyID: {Versions: []lastgood.Version{api}}},
		Sources: map[string]*lastgood.Source{folder: {Files: map[string]*lastgood.File{n.file: {Versions: []lastgood.Version{file}}}}},
	}))
	return n
}

func (n node) obstacles() string { return strings.Join(Prepare(n.data, n.state).Obstacles, "\n") }

func TestObjectsThatTheFirstReleaseMisreadsAreNamed(t *testing.T) {
	byName := policy("ingressDeny: [{fromEndpoints: [{matchLabels: {io.cilium.k8s.namespace.labels.kubernetes.io/metadata.name: other}}]}]")
	for name, c := range map[string]struct{ api, file, want string }{
		"plain objects":            {denyAll, pod, "^$"},
		"a label named as a field": {policy("ingress: [{fromEndpoints: [{matchLabels: {rules: a}}]}]"), pod, "^$"},
		"an HTTP rule":             {policy(`ingress: [{toPorts: [{ports: [{port: "80", protocol: TCP}], rules: {http: [{}]}}]}]`), pod, policyID + " of the API.*field rules"},
		"a DNS name in a file":     {denyAll, policy("egress: [{toFQDNs: [{matchName: a.example}]}]"), policyID + " of .*a.yaml.*toFQDNs"},
		"a host policy":            {denyAll, "{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: h}, specs: [{nodeSelector: {}, ingress: [{}]}]}", "Policy/h .*nodeSelector"},
		"a newer kind of policy":   {denyAll, "{apiVersion: policy.networking.k8s.io/v1alpha1, kind: AdminNetworkPolicy, metadata: {name: a}}", "AdminNetworkPolicy/a "},
		"a skipped kind":           {denyAll, pod + "\n---\n{apiVersion: apps/v1, kind: Deployment, metadata: {name: d}}", "Deployment/d "},
		"a newer field of a Pod":   {denyAll, `{apiVersion: v1, kind: Pod, metadata: {name: a, resourceVersion: "1"}, spec: {future: 1}}`, "Pod/a .*future"},
		"a list with kinds":        {denyAll, "{apiVersion: v1, kind: List, items: [" + pod + "]}", "^$"},
		"a list without kinds":     {denyAll, "{apiVersion: v1, kind: PodList, items: [{metadata: {name: a}}]}", "a.yaml has a list"},
		"an implied name label":    {byName, pod, policyID + ".*metadata.name: other"},
		"a written name label":     {byName, "{apiVersion: v1, kind: Namespace, metadata: {name: other, labels: {kubernetes.io/metadata.name: other}}}", "^$"},
	} {
		t.Run(name, func(t *testing.T) { require.Regexp(t, c.want, newNode(t, c.api, "a.yaml", c.file).obstacles()) })
	}
}

func TestPoliciesThatTheFirstReleaseWouldNotFindAreNamed(t *testing.T) {
	require.Regexp(t, "subfolder.*x/in-file", newNode(t, denyAll, "sub/a.yaml", pod).obstacles())
	for want, change := range map[string]func(node, *lastgood.Index){
		"differs.*x/in-file": func(n node, _ *lastgood.Index) { write(t, n.file, "{") },
		"API server.*x/in-file": func(n node, x *lastgood.Index) {
			x.Sources[source.Kubernetes] = x.Sources[filepath.Dir(n.file)]
		},
		"are not known":                  func(n node, x *lastgood.Index) { x.Sources[filepath.Dir(n.file)].Unknown = time.Now() },
		"Pod/x/a is in several":          func(n node, x *lastgood.Index) { x.Shared = map[string]string{"Pod/x/a": n.file} },
		"labels pod-template-hash":       func(_ node, x *lastgood.Index) { x.Keys = []string{"pod-template-hash"} },
		policyID + " of the API is lost": func(_ node, x *lastgood.Index) { x.API[policyID].Versions[0].Sum = "another" },
	} {
		n := newNode(t, denyAll, "a.yaml", pod)
		change(n, n.store.Index())
		require.NoError(t, n.store.Commit(n.store.Index()))
		require.Regexp(t, want, n.obstacles())
	}
}

func TestWrongDirectoriesAndADamagedIndexAreRefused(t *testing.T) {
	n := newNode(t, denyAll, "a.yaml", pod)
	require.Contains(t, node{data: t.TempDir(), state: n.state}.obstacles(), "--data-dir")
	require.Regexp(t, policyID+".*--state-dir", node{data: n.data, state: t.TempDir()}.obstacles())
	index := filepath.Join(n.data, "sources/index.json")
	write(t, index, "{}")
	require.Contains(t, n.obstacles(), index)
	require.FileExists(t, index)
}

func TestAnInterruptedMoveCanBeRepeated(t *testing.T) {
	for removed := range 4 {
		n := newNode(t, denyAll, "a.yaml", pod)
		write(t, filepath.Join(n.data, "identities.json"), "numbers")
		write(t, filepath.Join(n.data, "settings/endpoints.json"), "settings")
		for _, path := range []string{n.data + "/policies", n.data + "/policies.copy", n.state + "/sources.json"}[:removed] {
			write(t, filepath.Join(n.state, "policies", policyFile), denyAll)
			require.NoError(t, os.RemoveAll(path))
		}
		for range 2 {
			plan := Prepare(n.data, n.state)
			require.Empty(t, plan.Obstacles)
			require.NoError(t, plan.Apply())
		}
		for path, want := range map[string]string{
			filepath.Join(n.state, "policies", policyFile):       denyAll,
			filepath.Join(n.data, BackupDir, policyFile):         denyAll,
			filepath.Join(n.state, "local_allocator_state.json"): "numbers",
		} {
			text, err := os.ReadFile(path)
			require.NoError(t, err)
			require.Equal(t, want, string(text))
		}
		left, err := os.ReadDir(n.data)
		require.NoError(t, err)
		require.Len(t, left, 1, "only the backup stays")
	}
}
