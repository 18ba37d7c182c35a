package filesource

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cilium/statedb"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	offline "github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

// keyedMirror gives its changes to the pipeline one by one, as pkg/k8s does.
type keyedMirror struct {
	fakeMirror
	texts map[string]string // by kind/key
}

func (m *keyedMirror) Subscribe(sink objects.Sink) {
	m.sink = sink
	for id, text := range m.texts {
		kind, key, _ := strings.Cut(id, "/")
		sink.UpdateText(kind, key, &text, "")
	}
}

// send does nothing, because set has given each change.
func (*keyedMirror) send([]source.Kind) {}

// set stores an object that is written in YAML, or deletes the one with its name.
func (m *keyedMirror) set(t *testing.T, object string, exists bool) {
	text, err := yaml.YAMLToJSON([]byte(object))
	require.NoError(t, err)
	d, err := k8s.FromJSON(text, "")
	require.NoError(t, err)
	key, now := strings.TrimPrefix(d.Namespace+"/"+d.Name, "/"), new(string(text))
	if m.texts[d.Kind+"/"+key] = *now; !exists {
		delete(m.texts, d.Kind+"/"+key)
		now = nil
	}
	m.sink.UpdateText(d.Kind, key, now, "")
}

// entries returns each object as a file. A pod waits for its Namespace.
func (m *keyedMirror) entries(t *testing.T, o objects.Options) (out []offline.File) {
	for id, text := range m.texts {
		parts, path, c := strings.Split(id, "/"), source.Kubernetes+"/"+id, manifest.NewContents()
		if parts[0] == kinds.Pod && m.texts["Namespace/"+parts[1]] == "" {
			continue
		}
		d, err := k8s.FromJSON([]byte(text), path)
		require.NoError(t, err)
		require.NoError(t, c.Add(d, o))
		for _, s := range c.Services {
			s.FromAPIServer = true
		}
		out = append(out, offline.File{Path: path, Contents: c})
	}
	return out
}

// startKeyed starts a source that follows a mirror by key. The test calls followEvents instead of Run.
func startKeyed(t *testing.T, s *Source, m *keyedMirror) {
	s.pipeline.Mirror = m
	require.NoError(t, s.Restore())
	scan(t, s)
	s.pipeline.GoLive()
}

// randomObject has few names and addresses, so that objects collide and refer to each other.
func randomObject(r *rand.Rand) string {
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	address := func() string { return fmt.Sprintf("10.0.%d.%d", r.IntN(3), 1+r.IntN(3)) }
	namespace, n, app := pick("a", "b"), r.IntN(3), pick("web", "db")
	egress := func(rule string) string {
		return fmt.Sprintf("{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {namespace: %s, name: c%d}, spec: {endpointSelector: {}, egress: [{%s}]}}", namespace, n, rule)
	}
	service, spec := fmt.Sprintf("s%d", r.IntN(2)), pick("selector: {app: "+app+"}, ", "")
	if r.IntN(5) == 0 {
		namespace, service = "default", "kubernetes"
	}
	pod := fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {namespace: %s, name: p%d, labels: {app: %s}}, spec: {nodeName: n%d, hostNetwork: %t}, status: {phase: %s, podIP: %s}}",
		namespace, n, app, r.IntN(4), r.IntN(6) == 0, pick("Running", "Running", "Succeeded"), address())
	return pick(pod, pod, pod,
		fmt.Sprintf("{apiVersion: v1, kind: Namespace, metadata: {name: %s, labels: {team: %s}}}", namespace, app),
		fmt.Sprintf("{apiVersion: v1, kind: Node, metadata: {name: n%d, labels: {role: %s}, annotations: {projectcalico.org/IPv4IPIPTunnelAddr: %s}}, spec: {podCIDRs: [%s]}, status: {addresses: [{type: InternalIP, address: %s}, {type: InternalIP, address: %s}], conditions: [%s]}}",
			n, app, address(), pick("", "10.0.0.0/16", fmt.Sprintf("10.0.%d.0/24", r.IntN(3))), pick(address(), fmt.Sprintf("192.0.2.%d", 1+n)), address(), pick("", "", silentEarly, silentLate)),
		fmt.Sprintf("{apiVersion: v1, kind: Service, metadata: {namespace: %s, name: %s, labels: {app: %s}}, spec: {%sclusterIP: %s, ports: [{port: 80}]}}",
			namespace, service, app, spec, pick(address(), "10.96.0.1")),
		fmt.Sprintf("{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {namespace: %s, name: e%d, labels: {kubernetes.io/service-name: %s}}, addressType: IPv4, ports: [{port: 80}], endpoints: [{addresses: [%s]}]}",
			namespace, n, service, pick(address(), "198.51.100.1", "169.254.169.254")),
		fmt.Sprintf("{apiVersion: cilium.io/v2, kind: CiliumCIDRGroup, metadata: {name: g%d, labels: {app: %s}}, spec: {externalCIDRs: [%s/32]}}", n, app, address()),
		fmt.Sprintf("{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {namespace: %s, name: k%d}, spec: {podSelector: {matchLabels: {app: %s}}}}", namespace, n, app),
		egress(pick(fmt.Sprintf("toCIDRSet: [{cidrGroupRef: g%d}]", r.IntN(3)), "toCIDRSet: [{cidrGroupSelector: {matchLabels: {app: web}}}]")),
		egress(pick("toServices: [{k8sService: {serviceName: "+service+", namespace: "+namespace+"}}]", "toServices: [{k8sServiceSelector: {selector: {matchLabels: {app: web}}}}]")),
		fmt.Sprintf("{apiVersion: policy.networking.k8s.io/v1alpha2, kind: ClusterNetworkPolicy, metadata: {name: nodes}, spec: {tier: Admin, priority: 1, subject: {namespaces: {}}, egress: [{action: Deny, to: [{nodes: {matchLabels: {role: %s}}}]}]}}", app),
	)
}

func rowsByKey[T any](rows *tables.Tables, table statedb.Table[*T], key func(*T) string) map[string]*T {
	out := map[string]*T{}
	for row := range table.All(rows.DB.ReadTxn()) {
		out[key(row)] = row
	}
	return out
}

func TestIncrementalResultsEqualTheFullMergeAfterEveryStep(t *testing.T) {
	for seed := range testmode.Size[uint64](6, 18) {
		r := rand.New(rand.NewPCG(seed, 1))
		s, repo, rows, dir := newSource(t)
		now, m := time.Now(), &keyedMirror{texts: map[string]string{}}
		s.pipeline.Now, s.pipeline.Options.Labels = func() time.Time { return now }, labels.DefaultFilter()
		s.pipeline.Options.Tunnels = seed%2 == 0
		startKeyed(t, s, m)
		var owners map[string]string
		for step := range 80 {
			path := filepath.Join(dir, fmt.Sprintf("%d.yaml", r.IntN(5)))
			switch choice := r.IntN(20); {
			case choice < int(seed%3)*8: // a third of the histories has only files
				m.set(t, randomObject(r), r.IntN(4) > 0)
				require.False(t, s.followEvents())
			case choice == 16:
				_ = os.Remove(path) // it need not exist
				scan(t, s)
			case choice == 17:
				now = now.Add(2 * fewerAfter) // deleted objects count only after a while
				scan(t, s)
			default:
				put(t, dir, filepath.Base(path), randomObject(r)+"\n---\n"+[]string{"", randomObject(r), randomObject(r), "broken: ["}[r.IntN(4)])
				scan(t, s)
			}

			var all []offline.File
			for _, e := range s.entries(s.folders, s.api) {
				all = append(all, offline.File{Path: e.path, Contents: e.contents, Held: e.firm, Leftover: e.rest})
			}
			o := offline.Options{ClusterName: s.pipeline.Options.ClusterName, NodeName: s.pipeline.Options.NodeName, Labels: s.pipeline.Options.Labels}
			want, next, problems := offline.Merge(append(all, m.entries(t, s.pipeline.Options)...), owners, o)
			if owners = next; len(want.APIServer) > 0 {
				want.Nodes = maps.Clone(want.Nodes)
				want.Nodes[workload.APIServerService] = &workload.Node{Name: workload.APIServerService, Addresses: want.APIServer, APIServer: true}
			}
			at := fmt.Sprintf("seed %d, step %d", seed, step)
			require.Equal(t, want.Pods, rowsByKey(rows, rows.Pods, (*workload.Pod).Key), at)
			require.Equal(t, want.References.Services, rowsByKey(rows, rows.Services, (*workload.Service).Key), at)
			require.Equal(t, want.Nodes, rowsByKey(rows, rows.Nodes, func(n *workload.Node) string { return n.Name }), at)
			require.Equal(t, want.Namespaces, rowsByKey(rows, rows.Namespaces, func(n *workload.Namespace) string { return n.Name }), at)
			require.Equal(t, want.Policies, repo.policies, at)
			require.ElementsMatch(t, slices.Concat(s.wrong(), problems), s.Problems(), at)
		}
	}
}
