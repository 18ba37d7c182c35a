package filesource

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// fakeMirror gives whole lists to the pipeline. The helper scan makes it send them.
type fakeMirror struct {
	sink                                         objects.Sink
	namespaces, pods, services, policies, groups map[string]string
	restored                                     []string
}

func (m *fakeMirror) Restore(kind, key string)    { m.restored = append(m.restored, kind+" "+key) }
func (m *fakeMirror) Subscribe(sink objects.Sink) { m.sink = sink }
func (m *fakeMirror) send(lists []source.Kind)    { m.sink.ReplaceTexts(lists) }

func (m *fakeMirror) Accept() {
	clear(m.policies)
	m.send(m.Kinds())
}

func (m *fakeMirror) Kinds() []source.Kind {
	return []source.Kind{{Name: "Namespace", Objects: m.namespaces}, {Name: "Pod", Objects: m.pods},
		{Name: "Service", Objects: m.services}, {Name: "NetworkPolicy", Stored: true, Objects: m.policies},
		{Name: "CiliumCIDRGroup", Stored: true, Objects: m.groups}}
}

func startMirrored(t *testing.T, m *fakeMirror, dataDir string) (*Source, *fakeRepository, *tables.Tables) {
	s, repo, rows, _ := newSource(t)
	s.pipeline.Mirror, s.cfg.DataDir = m, dataDir
	s.cfg.Dirs = nil
	require.NoError(t, s.Restore())
	scan(t, s)
	return s, repo, rows
}

func policyJSON(spec string) map[string]string {
	return map[string]string{"x/deny": `{"apiVersion":"networking.k8s.io/v1","kind":"NetworkPolicy","metadata":{"namespace":"x","name":"deny"},"spec":` + spec + `}`}
}

func TestAPolicyWhoseSubjectsCannotBeReadKeepsItsLastGoodVersion(t *testing.T) {
	m, dir := &fakeMirror{policies: policyJSON(`{"podSelector":{}}`)}, t.TempDir()
	s, repo, _ := startMirrored(t, m, dir)
	const id = "NetworkPolicy/x/deny"
	good := repo.policies[id]
	require.Equal(t, "NetworkPolicy x/deny", good[0].Resource.Placed())
	_, _, err := s.Delete("NetworkPolicy", "x", "deny")
	require.ErrorIs(t, err, ErrForeign)

	m.policies = policyJSON(`{"podSelector":{"matchLabel":{}}}`)
	scan(t, s)
	for range 2 {
		require.Equal(t, good, repo.policies[id])
		warnings := s.cfg.Warnings.List()
		require.Len(t, warnings, 1)
		require.Regexp(t, `^kubernetes/NetworkPolicy/x/deny: spec.podSelector.matchLabel: .* stays in force$`, warnings[0].Text)
		require.Equal(t, "kubectl edit networkpolicy deny -n x", warnings[0].Next)
		s, repo, _ = startMirrored(t, m, dir)
	}
	require.Contains(t, m.restored, "NetworkPolicy x/deny")

	m.policies = nil
	scan(t, s)
	require.Empty(t, repo.policies)
	require.Empty(t, s.cfg.Warnings.List())
}

func TestAHeldObjectWhoseCopyIsDamagedIsLost(t *testing.T) {
	m, dir := &fakeMirror{policies: policyJSON(`{"podSelector":{}}`)}, t.TempDir()
	startMirrored(t, m, dir)
	m.policies["x/deny"] = source.Held
	_, repo, _ := startMirrored(t, m, dir)
	require.Len(t, repo.policies, 1)

	copies, _ := filepath.Glob(filepath.Join(dir, "sources", "*.yaml"))
	require.Len(t, copies, 1)
	require.NoError(t, os.Truncate(copies[0], 5))
	s, _, _ := startMirrored(t, m, dir)
	pod := labels.PodLabels(labels.Pod{Namespace: "x", Cluster: "default"})
	_, lost := s.pipeline.Lost(pod)
	require.True(t, lost)
	_, err := s.Accept(source.Kubernetes)
	require.NoError(t, err)
	_, lost = s.pipeline.Lost(pod)
	require.False(t, lost)
}

func TestAPodOfTheAPIServerWaitsForItsNamespace(t *testing.T) {
	// A YAML parser would refuse the character U+007F.
	const pod = `{"apiVersion":"v1","kind":"Pod","metadata":{"namespace":"x","name":"a","labels":{"on":"yes"},"annotations":{"a":"` + "\x7f" + `"}},"status":{"podIP":%q}}`
	m := &fakeMirror{pods: map[string]string{"x/a": fmt.Sprintf(pod, "10.0.0.9")}}
	s, _, rows := startMirrored(t, m, t.TempDir())
	require.Zero(t, rows.Pods.NumObjects(rows.DB.ReadTxn()))
	m.namespaces = map[string]string{"x": `{"apiVersion":"v1","kind":"Namespace","metadata":{"name":"x"}}`}
	scan(t, s)
	m.pods["x/a"] = fmt.Sprintf(pod, "wrong")
	scan(t, s)
	list := statedb.Collect(rows.Pods.All(rows.DB.ReadTxn()))
	require.Len(t, list, 1)
	require.Equal(t, "[10.0.0.9]", fmt.Sprint(list[0].IPs))
	require.Equal(t, source.StateBroken, s.Sources()[0].State)
}

func TestAServiceThatWaitsForKeysHoldsBackNoOtherObject(t *testing.T) {
	const service = `{"apiVersion":"v1","kind":"Service","metadata":{"namespace":"x","name":"s"},"spec":{"selector":{%q:"a"}}}`
	m := &fakeMirror{services: map[string]string{"x/s": fmt.Sprintf(service, "app")}}
	s, repo, _, _ := newSource(t)
	ids := &fakeIdentities{repo: repo}
	s.pipeline.Options.Labels, s.pipeline.Mirror = labels.DefaultFilter(), m
	s.pipeline.SetIdentities(ids)
	require.NoError(t, s.Restore())
	scan(t, s)
	ids.err = errors.New("no number is free")
	_, _, _, err := s.Put([]byte(`{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: c, namespace: x},
 spec: {endpointSelector: {}, egress: [{toServices: [{k8sService: {serviceName: s, namespace: x}}]}]}}`), "c")
	require.NoError(t, err)

	m.services["x/s"], m.policies = fmt.Sprintf(service, "controller-uid"), policyJSON(`{"podSelector":{}}`)
	m.send(m.Kinds())
	for _, key := range []string{"app", "controller-uid"} {
		require.NoError(t, s.Scan())
		require.Contains(t, repo.policies, "NetworkPolicy/x/deny")
		services, _ := s.pipeline.Services()
		require.Contains(t, services["x/s"].Selector, key)
		ids.err = nil
	}
}
