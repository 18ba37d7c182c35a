package folder

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/source"
	"github.com/weirnet/weir/pkg/source/kinds"
	"github.com/weirnet/weir/pkg/source/manifest"
	"github.com/weirnet/weir/pkg/source/objects"
	"github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

const (
	podA    = "apiVersion: v1\nkind: Pod\nmetadata: {name: a, namespace: x, labels: {app: a}}\nspec:\n  containers:\n  - name: c\n    image: i\n    ports: [{name: http, containerPort: 80}, {containerPort: 53, protocol: UDP}]\n"
	denyAll = "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: deny, namespace: x}\nspec: {podSelector: {}, policyTypes: [Ingress]}\n"
	service = "apiVersion: v1\nkind: Service\nmetadata: {name: pay, namespace: shop, labels: {tier: out}}\nspec: {ports: [{port: 443}]}\n"
)

// piped reads documents as the commands without an agent read their standard input.
func piped(t *testing.T, o Options, docs ...string) (*Snapshot, []source.Problem) {
	t.Helper()
	o.Offline, o.Stream = true, func(string) ([]byte, error) { return []byte(strings.Join(docs, "\n---\n")), nil }
	snap, problems, err := Load([]string{Stdin}, o)
	require.NoError(t, err)
	return snap, problems
}

// workloadOf writes a workload; meta starts with its name, and spec ends with a comma.
func workloadOf(kind, meta, spec string) string {
	spec += `template: {metadata: {labels: {app: a}, annotations: null}, spec: {serviceAccountName: robot, hostNetwork: true, futureField: 1,
  initContainers: [{ports: [{containerPort: 1}]}], containers: [{args: [no], ports: [{name: http, containerPort: 80}]}]}}`
	if kind == manifest.KindCronJob {
		spec = "schedule: '@daily', jobTemplate: {spec: {" + spec + "}}"
	}
	versions := map[string]string{manifest.KindJob: "batch/v1", manifest.KindCronJob: "batch/v1", manifest.KindController: "v1"}
	return fmt.Sprintf("{apiVersion: %s, kind: %s, metadata: {name: %s}, spec: {%s}}", cmp.Or(versions[kind], "apps/v1"), kind, meta, spec)
}

func TestEveryKindOfWorkloadGivesAPod(t *testing.T) {
	for kind, labels := range map[string]map[string]string{
		manifest.KindDeployment: {}, manifest.KindDaemonSet: {}, manifest.KindReplicaSet: {}, manifest.KindController: {},
		manifest.KindStatefulSet: {"statefulset.kubernetes.io/pod-name": "w-0", "apps.kubernetes.io/pod-index": "0"},
		manifest.KindJob:         {"job-name": "w", "batch.kubernetes.io/job-name": "w"},
		manifest.KindCronJob:     {"job-name": "w-0", "batch.kubernetes.io/job-name": "w-0"},
	} {
		snap, problems := piped(t, Options{Namespace: "shop"}, workloadOf(kind, "w", "replicas: 3,"))
		require.Empty(t, problems, kind)
		labels["app"] = "a"
		want := &workload.Pod{Namespace: "shop", Name: "w", Labels: workload.LabelsOf(labels), ServiceAccount: "robot", HostNetwork: true,
			NamedPorts: []workload.NamedPort{{Name: "http", Proto: types.ProtoTCP, Port: 80}}}
		if kind == manifest.KindStatefulSet {
			want.Name = "w-0"
		}
		require.Equal(t, map[string]*workload.Pod{want.Key(): want}, snap.Pods, kind)
		require.Equal(t, want.NamedPorts, snap.Ports[want.Key()])
		require.Equal(t, Owner{kind, "w", true}, snap.Owners[want.Key()])
		require.Equal(t, objects.Place{File: StdinName, Line: 1}, snap.Places[want.Key()])
	}
}

func TestPodsOfWorkloadsAreNeitherDoubledNorLost(t *testing.T) {
	of := func(kind, name string) string { return ", ownerReferences: [{kind: " + kind + ", name: " + name + "}]" }
	pod := func(meta, phase string) string {
		return "{apiVersion: v1, kind: Pod, metadata: {name: " + meta + "}, status: {phase: " + phase + "}}"
	}
	web, set := workloadOf(manifest.KindDeployment, "w", ""), workloadOf(manifest.KindReplicaSet, "w-5f"+of(manifest.KindDeployment, "w"), "")
	cron := workloadOf(manifest.KindCronJob, "c", "")
	for _, c := range []struct {
		name string
		docs []string
		want string // pod=owner
	}{
		{"a whole dump", []string{web, set, pod("p"+of(manifest.KindReplicaSet, "w-5f"), "Running")}, "p=w"},
		{"a dump without ReplicaSets", []string{web, pod("p, labels: {pod-template-hash: 5f}"+of(manifest.KindReplicaSet, "w-5f"), "Running")}, "p=w"},
		{"a dump without pods", []string{set, web}, "w=w"},
		{"a former revision", []string{set, workloadOf(manifest.KindReplicaSet, "w-4e"+of(manifest.KindDeployment, "w"), "replicas: 0,")}, "w-5f=w"},
		{"a job that runs", []string{cron, pod("p"+of(manifest.KindJob, "c-291"), "Running")}, "p=c"},
		{"a job that has ended", []string{cron, pod("p"+of(manifest.KindJob, "c-291"), "Succeeded")}, "p=c c=c"},
		{"a pod written in place of the workload", []string{web, pod("w, labels: {app: a}", "Running")}, "w=w"},
		{"another pod of the same name", []string{web, pod("w", "Running")}, "w= w-deployment=w"},
		{"two workloads of one name", []string{web, workloadOf(manifest.KindJob, "w", "")}, "w-deployment=w w-job=w"},
		{"no replicas", []string{workloadOf(manifest.KindDeployment, "w", "replicas: 0,")}, "w=w"},
		{"replicas", []string{workloadOf(manifest.KindDeployment, "w", "replicas: 3,"), workloadOf(manifest.KindJob, "w-2", "")}, "w=w w-2-deployment=w w-3=w w-2=w-2"},
		{"ordinals", []string{workloadOf(manifest.KindStatefulSet, "s", "replicas: 2, ordinals: {start: 5},")}, "s-5=s s-6=s"},
	} {
		snap, problems := piped(t, Options{Replicas: true}, c.docs...)
		require.Empty(t, problems, c.name)
		var got []string
		for _, key := range snap.PodOrder {
			got = append(got, snap.Pods[key].Name+"="+snap.Owners[key].Name)
		}
		require.Equal(t, c.want, strings.Join(got, " "), c.name)
	}
}

func objectOf(apiVersion, kind string) string {
	return "apiVersion: " + apiVersion + "\nkind: " + kind + "\nmetadata: {name: o}\n"
}

func TestOtherKindsAreCountedToldOnceOrRefused(t *testing.T) {
	secret, knative := objectOf("v1", "Secret"), objectOf("serving.knative.dev/v1", "Service")
	snap, problems := piped(t, Options{}, secret, knative, secret, knative)
	require.Equal(t, []manifest.Skipped{
		{Kind: "Secret", APIVersion: "v1", Count: 2, First: objects.Place{File: StdinName, Line: 1}},
		{Kind: "Service", APIVersion: "serving.knative.dev/v1", Count: 2, First: objects.Place{File: StdinName, Line: 6}, Unknown: true},
	}, snap.Skipped)
	require.Len(t, problems, 1)
	require.True(t, problems[0].Warning)

	refused := [][2]string{{"example.com/v1", "FirewallPolicy"}, {"example.com/v1", "Namespce"}, {"crd.antrea.io/v1beta1", "NetworkPolicy"}}
	for _, group := range []string{"crd.projectcalico.org", "projectcalico.org", "crd.antrea.io", "networking.k8s.aws", kinds.NetworkingGroup, kinds.PolicyGroup, kinds.CiliumGroup} {
		if !strings.HasSuffix(group, "projectcalico.org") { // see calico_test.go
			refused = append(refused, [2]string{group + "/v1", "Anything"})
		}
	}
	for _, c := range refused {
		_, problems = piped(t, Options{}, objectOf(c[0], c[1]))
		require.Len(t, source.Errors(problems), 1, c)
		snap, problems = piped(t, Options{SkipKinds: []string{c[1]}}, objectOf(c[0], c[1]), denyAll)
		require.Empty(t, problems, c)
		require.Len(t, snap.Policies, 1, "a supported policy is never skipped")
	}
}

func TestTheNamespaceThatKustomizeGivesAClusterPolicyIsIgnored(t *testing.T) {
	snap, problems := piped(t, Options{}, "{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: a, namespace: x}, spec: {endpointSelector: {}, ingress: [{}]}}")
	require.Len(t, snap.Policies, 1)
	require.Len(t, problems, 1)
	require.Contains(t, problems[0].String(), "warning: metadata.namespace")
}

func TestACachedTextGivesTheSameSnapshot(t *testing.T) {
	text := strings.Join([]string{podA, denyAll, service, objectOf("example.com/v1", "Widget"), objectOf("weir.net/v1", "PolicyTest"), workloadOf(manifest.KindJob, "j", "")}, "---\n")
	o, dir := Options{Offline: true, Cache: &Cache{}}, write(t, map[string]string{"a.yaml": text})
	first, _, err := Load([]string{dir}, o)
	require.NoError(t, err)
	got, gotProblems := piped(t, o, text)
	want, wantProblems := piped(t, Options{}, text)
	require.Equal(t, want, got)
	require.Equal(t, wantProblems, gotProblems)
	require.Same(t, first.Objects[0].Value, got.Objects[0].Value, "the text was parsed once")
}

// BenchmarkLoad reads 5,000 policies and 20,000 pods.
func BenchmarkLoad(b *testing.B) {
	dir := b.TempDir()
	for n := range 100 {
		var text []byte
		for i := range 50 {
			text = fmt.Appendf(text, "---\napiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: p%d, namespace: n%d}\nspec:\n  podSelector: {matchLabels: {app: a%[1]d}}\n"+
				"  ingress: [{from: [{podSelector: {matchLabels: {app: a0}}}], ports: [{port: 80}]}]\n", i, n)
		}
		for i := range 200 {
			text = fmt.Appendf(text, "---\napiVersion: v1\nkind: Pod\nmetadata: {name: p%d, namespace: n%d, labels: {app: a%d}}\n"+
				"spec: {containers: [{name: c, image: i, ports: [{name: http, containerPort: 80}]}]}\n", i, n, i/4)
		}
		require.NoError(b, os.WriteFile(filepath.Join(dir, fmt.Sprint(n, ".yaml")), text, 0o600))
	}
	for b.Loop() {
		snap, _, err := Load([]string{dir}, Options{Offline: true})
		require.NoError(b, err)
		require.Len(b, snap.Pods, 20_000)
	}
}

func TestTheCommandsJudgeAClusterByTheClosedFormsOfItsObjects(t *testing.T) {
	const text = `{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: c, namespace: x},
 spec: {endpointSelector: {}, egress: [{toCIDRs: []}, {toCIDRSet: [{cidrGroupRef: g}]}], egressDeny: [{toCIDRSet: [{cidrGroupRef: g}]}]}}
---
{apiVersion: cilium.io/v2, kind: CiliumCIDRGroup, metadata: {name: g}, spec: {externalCIDRs: [192.0.2.0/24, '?']}}`
	documents, err := k8s.Split([]byte(text), "cluster")
	require.NoError(t, err)
	live := func(string) (*Rendered, error) { return &Rendered{Live: true, Documents: documents}, nil }

	snap, _, err := Load([]string{"cluster"}, Options{Offline: true, Render: live})
	require.NoError(t, err)
	var rules []string
	for _, r := range snap.Policies["CiliumNetworkPolicy/x/c"][0].Rules {
		var prefixes []netip.Prefix
		for _, peer := range r.Peers {
			prefixes = append(prefixes, peer.CIDR.Prefix)
		}
		rules = append(rules, fmt.Sprint(r.Verdict, prefixes))
	}
	require.Equal(t, []string{"allow [192.0.2.0/24]", "deny [192.0.2.0/24 0.0.0.0/0 ::/0]"}, rules)
	require.Len(t, snap.Refused, 2)
	require.Contains(t, snap.Refused[0].Text, "in the cluster, the policy is enforced in part; default deny: egress; left out: spec.egress[0]")
}
