package cmd

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/recording"
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/testutils/testmode"
)

var recordedAt = time.Date(2026, 3, 30, 2, 0, 0, 0, time.UTC)

func shopPod(number int, workload string, more ...string) gen.EventPeer {
	_, name, _ := strings.Cut(workload, "/")
	p := gen.EventPeer{IP: fmt.Sprintf("10.1.%d.%d", number/250, 2+number%250), Pod: fmt.Sprintf("shop/%s-%d", name, number), Workload: workload, Labels: []string{
		"k8s:io.kubernetes.pod.namespace=shop", "k8s:io.cilium.k8s.policy.cluster=default", "k8s:io.cilium.k8s.namespace.labels.kubernetes.io/metadata.name=shop"}}
	for _, label := range more {
		p.Labels = append(p.Labels, "k8s:"+label)
	}
	return p
}

func reservedPeer(ip, entity string, names ...string) gen.EventPeer {
	return gen.EventPeer{IP: ip, Labels: []string{"reserved:" + entity}, Names: names}
}

// verdictsOf returns the events of an allowed connection at each end that is a pod.
func verdictsOf(from, to gen.EventPeer, port uint16) (events []gen.Event) {
	to.Port = port
	for i, subject := range []gen.EventPeer{from, to} {
		if subject.Pod != "" {
			events = append(events, gen.Event{Time: recordedAt, Type: gen.EventVerdict, Verdict: gen.VerdictAllow, Proto: "TCP",
				Direction: []gen.Direction{gen.DirectionEgress, gen.DirectionIngress}[i], Source: from, Destination: to})
		}
	}
	return events
}

// recordOf has watched for 29 days, although 40 were asked for.
func recordOf(events ...[]gen.Event) *history.Record {
	r := &history.Record{Since: recordedAt.AddDate(0, 0, -40), Until: recordedAt,
		Nodes: []history.Coverage{{Node: "n1", Watched: []history.Interval{{From: recordedAt.AddDate(0, 0, -29), To: recordedAt}}}}}
	for _, e := range slices.Concat(events...) {
		if row, ok := history.RowOf(&e, func(string) bool { return false }); ok {
			r.Add(row)
		}
	}
	return r
}

func savedRecord(t testing.TB, r *history.Record) string {
	path := filepath.Join(t.TempDir(), "month.jsonl.gz")
	require.NoError(t, recording.Save(r, path))
	return path
}

func savedText(t *testing.T, name, text string) string {
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func policyOfDB(t *testing.T, spec string) string {
	return savedText(t, "db.yaml", "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: db, namespace: shop}, spec: {endpointSelector: {matchLabels: {app: db}}, "+spec+"}}")
}

var (
	shopDB     = shopPod(1, "StatefulSet/db", "app=db", "role=primary")
	shopWeb    = shopPod(2, "Deployment/web", "app=web", "team=red", "tags.datadoghq.com/version=1")
	shopBackup = shopPod(3, "Job/backup-29580598", "app=backup", "job-name=backup-29580598")
)

func TestRowsAndEventsGiveTheSamePoliciesAndDifferences(t *testing.T) {
	testmode.FewerChecks(t, 30)
	peers := []gen.EventPeer{shopDB, shopPod(4, "StatefulSet/db", "app=db", "role=replica"), shopWeb, shopPod(5, "Deployment/web", "app=web", "team=red", "tags.datadoghq.com/version=2"),
		shopBackup, shopPod(2, "Job/backup-29580600", "app=backup", "job-name=backup-29580600"), reservedPeer("192.0.2.1", "world-ipv4"), reservedPeer("192.168.0.1", "remote-node")}
	old, now := policyOfDB(t, "ingress: [{fromEntities: [all]}]"), policyOfDB(t, "ingress: [{fromEndpoints: [{matchLabels: {app: web}}]}], egress: [{toFQDNs: [{matchName: a.example}]}]")
	rapid.Check(t, func(r *rapid.T) {
		events := verdictsOf(shopWeb, shopDB, 1)
		for i := range rapid.IntRange(1, 12).Draw(r, "connections") {
			from := rapid.SampledFrom(peers).Draw(r, "from")
			to := rapid.SampledFrom(append(peers, reservedPeer("192.0.2.2", "world-ipv4", "a.example"))).Filter(func(p gen.EventPeer) bool { return p.IP != from.IP }).Draw(r, "to")
			from.Port = uint16(40000 + i)
			both := verdictsOf(from, to, rapid.Uint16Range(80, 82).Draw(r, "port"))
			if last := len(both) - 1; last >= 0 && rapid.Bool().Draw(r, "denied") {
				both[last].Type, both[last].Verdict, both[last].Reason = gen.EventDrop, gen.VerdictDeny, "policy-default-deny"
			}
			events = append(events, both...)
		}
		text, err := json.Marshal(events)
		require.NoError(r, err)
		var results [2]struct {
			Policies any
			Changes  []struct{ From, To, Port string }
		}
		for i, file := range []string{savedText(t, "events.json", string(text)), savedRecord(t, recordOf(rapid.Permutation(slices.Concat(events, events[:2])).Draw(r, "order")))} {
			for _, command := range [][]string{{"suggest", file}, {"diff", old, now, "--replay", file}} {
				_, out, errOut := runWeir(t, append([]string{"policy", "-o=json"}, command...)...)
				require.NoError(r, json.Unmarshal([]byte(out), &results[i]), errOut)
				require.NotContains(r, errOut, "not allowed")
			}
		}
		require.Equal(r, results[0].Policies, results[1].Policies)
		require.ElementsMatch(r, results[0].Changes, results[1].Changes)
	})
}

func TestSuggestionsLastBeyondAReleaseAndAMove(t *testing.T) {
	for file, c := range map[string]struct{ has, lacks string }{
		"version-label": {"name: api", "version"}, "api-server-client": {"kube-apiserver", "host"}, "nodeport": {`(?s)remote-node.*world`, "CIDR"},
	} {
		code, out, errOut := runWeir(t, "policy", "suggest", "testdata/recordings/"+file+".jsonl")
		require.Equal(t, exitOK, code, errOut)
		require.Regexp(t, c.has, out)
		require.NotContains(t, out, c.lacks)
		require.NotContains(t, errOut, "not allowed")
	}
}

func TestSuggestionsUseTheObjectsOfTheCluster(t *testing.T) {
	cluster, err := inventory.Read([]byte(`---
{kind: Deployment, metadata: {name: web, namespace: shop}, spec: {selector: {matchLabels: {app: web}},
  template: {spec: {containers: [{ports: [{name: http, containerPort: 80}], readinessProbe: {httpGet: {port: 81}}}]}}}}
---
{kind: Service, metadata: {name: web, namespace: shop}, spec: {type: NodePort, selector: {app: web}, ports: [{port: 1, targetPort: http}]}}
---
{kind: CronJob, metadata: {name: monthly, namespace: shop}, spec: {schedule: "@monthly"}}`))
	require.NoError(t, err)
	node := reservedPeer("10.1.0.1", "host")
	record := recordOf(verdictsOf(node, shopWeb, 81), verdictsOf(node, shopWeb, 9090), verdictsOf(reservedPeer("192.0.2.9", "world-ipv4"), shopWeb, 80),
		verdictsOf(shopPod(7, "Job/bare-29580598", "job-name=bare-29580598"), shopWeb, 82))
	r, err := recording.Recording{Record: record, Cluster: cluster}.Suggest(suggest.Options{})
	require.NoError(t, err)
	require.Len(t, r.Objects, 1)
	text, err := json.Marshal(r.Objects[0].Value)
	require.NoError(t, err)
	require.Contains(t, string(text), `"endpointSelector":{"matchLabels":{"app":"web"}},"ingress":[`+
		`{"fromEntities":["remote-node"],"toPorts":[{"ports":[{"port":"80","protocol":"TCP"},{"port":"9090","protocol":"TCP"}]}]},`+
		`{"fromEntities":["world"],"toPorts":[{"ports":[{"port":"80","protocol":"TCP"}]}]}]`)
	require.Regexp(t, `^no selector can last for the CronJob shop/bare.*\nnot allowed: shop/bare -> shop/web 82/TCP\nthe CronJob shop/monthly .*$`, strings.Join(r.Warnings, "\n"))
}

func TestSuggestionsCoverOrNameWhatTheRecordLacks(t *testing.T) {
	cluster, err := inventory.Read([]byte(strings.NewReplacer("\n", "\n---\n", "@", "metadata: {namespace: shop, name:").Replace(`
{kind: Deployment, @ web}, spec: {selector: {matchLabels: {app: web}}, template: {spec: {initContainers: [{}], containers: [{ports: [{name: http, containerPort: 80}]}]}}}}
{kind: StatefulSet, @ db}, spec: {selector: {matchLabels: {app: db}}, template: {spec: {initContainers: [{}], containers: [{ports: [{name: http, containerPort: 90}]}]}}}}
{kind: Deployment, @ edge}, spec: {selector: {matchLabels: {app: edge}}, template: {spec: {hostNetwork: true}}}}
{kind: Pod, @ web-1, ownerReferences: [{kind: Deployment, name: web, controller: true}], labels: {app: web}, creationTimestamp: "2026-01-01T00:00:00Z"}}
{kind: Pod, @ db-0, ownerReferences: [{kind: StatefulSet, name: db, controller: true}], labels: {app: db}, creationTimestamp: "2026-03-29T00:00:00Z"}}
{kind: Service, @ both}, spec: {selector: {io.kubernetes.pod.namespace: shop}, ports: [{port: 1, targetPort: http}]}}
{kind: EndpointSlice, @ a, labels: {kubernetes.io/service-name: legacy}}, endpoints: [{addresses: [192.0.2.1]}, {addresses: [192.0.2.7]}]}`)))
	require.NoError(t, err)
	legacy, presumed := reservedPeer("192.0.2.1", "world-ipv4"), verdictsOf(shopBackup, shopWeb, 80)[:1]
	legacy.Service, presumed[0].Destination.Service, presumed[0].Presumed = "shop/legacy", "shop/both", true
	record := recordOf(verdictsOf(shopBackup, legacy, 80), presumed, verdictsOf(shopPod(8, "Job/migrate", "job-name=migrate"), shopDB, 1), verdictsOf(shopPod(9, ""), shopDB, 1))
	require.Regexp(t, `shop/backup -> shop/db 90/TCP shop/backup -> 192.0.2.7 80/TCP]`, fmt.Sprint(cluster.Connections(record)))
	r, err := recording.Recording{Record: record, Cluster: cluster}.Suggest(suggest.Options{})
	require.NoError(t, err)
	require.Regexp(t, `^init containers.*: shop/web\na pod of shop has no labels.*\n.*scale up: shop/db\n.*probes.*: shop/edge$`, strings.Join(r.Warnings, "\n"))
}

func TestATimeBeyondTheRecordIsAnsweredWithItsCoverage(t *testing.T) {
	file, open := savedRecord(t, recordOf(verdictsOf(shopBackup, shopDB, 5432))), policyOfDB(t, "ingress: [{fromEntities: [all]}]")
	for _, command := range [][]string{{"suggest", file}, {"diff", open, open, "--replay", file}, {"ci", open, open, "--replay", file}, {"unused", open, "--replay", file}} {
		code, out, _ := runWeir(t, append([]string{"policy"}, command...)...)
		require.NotEqual(t, exitFailed, code)
		require.Regexp(t, `(?s)\(29 days\).*n1 has watched only since`, out)
		code, _, errOut := runWeir(t, append(append([]string{"policy"}, command...), "--require-coverage")...)
		require.Equal(t, exitFailed, code)
		require.Contains(t, errOut, "1 gap")
	}
	code, out, _ := runWeir(t, "policy", "ci", open, policyOfDB(t, "ingress: [{}]"), "--replay", file)
	require.Equal(t, exitNo, code)
	require.Contains(t, out, "shop/backup -> shop/db 5432/TCP: allow becomes deny; seen on 1 of 30 days")
}

func TestARowIsNotJudgedByWhatItLeavesOut(t *testing.T) {
	record := recordOf(verdictsOf(shopWeb, shopDB, 1000))
	record.Rows()[0].LastPort, record.Rows()[1].LastPort = 2000, 2000
	file, open := savedRecord(t, record), policyOfDB(t, "ingress: [{fromEntities: [all]}]")
	for policy, want := range map[string]string{
		policyOfDB(t, `ingress: [{toPorts: [{ports: [{port: "1000"}, {port: "2000"}]}]}]`):                    "allow only some",
		policyOfDB(t, `ingress: [{toPorts: [{ports: [{port: "900", endPort: 2000}]}]}]`):                      "0 of 1 recorded",
		policyOfDB(t, `ingress: [{fromEndpoints: [{matchLabels: {tags.datadoghq.com/version: "1"}}]}]`):       "changes and was not recorded",
		policyOfDB(t, `ingress: [{fromEndpoints: [{matchLabels: {app: x, tags.datadoghq.com/version: a}}]}]`): "1000-2000/TCP: allow becomes deny",
		savedText(t, "block.yaml", `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db, namespace: shop},
  spec: {podSelector: {}, ingress: [{from: [{ipBlock: {cidr: 10.1.0.0/28}}]}]}}`): "the address of a pod",
	} {
		_, out, errOut := runWeir(t, "policy", "diff", open, policy, "--replay", file)
		require.Contains(t, out, want, errOut)
	}
}

func TestUnusedFindsADeadPeerAmongLivingOnes(t *testing.T) {
	policy := policyOfDB(t, `ingress: [{fromEndpoints: [{matchLabels: {app: web}}, {matchLabels: {app: legacy}}], toPorts: [{ports: [{port: "5432"}, {port: "23"}]}]},
  {fromEntities: [cluster]}], ingressDeny: [{fromEntities: [world]}], egress: [{toCIDR: [192.0.2.0/24]}]`)
	code, out, errOut := runWeir(t, "policy", "unused", policy, "-o=json", "--replay", savedRecord(t, recordOf(verdictsOf(shopWeb, shopDB, 5432))))
	require.Equal(t, exitNo, code, errOut)
	var result struct{ Unused []replay.Unused }
	require.NoError(t, json.Unmarshal([]byte(out), &result))
	require.Len(t, result.Unused, 3, out)
	require.Contains(t, result.Unused[0].Peer, "legacy")
	require.Equal(t, "23", result.Unused[1].Port)
	require.Contains(t, result.Unused[2].Caution, "keep the policy's isolation of egress")
}

func TestADamagedHistoryIsRefusedByName(t *testing.T) {
	packed, err := os.ReadFile(savedRecord(t, recordOf(verdictsOf(shopWeb, shopDB, 5432))))
	require.NoError(t, err)
	for text, want := range map[string]string{
		string(packed[:len(packed)-20]): "unexpected EOF", `{"weirHistory":1,"rows":3}`: "0 of 3 rows", `{"weirHistory":1,"rows":90000000}`: "the limit is", `{"weirHistory":2}`: "newer version",
	} {
		code, _, errOut := runWeir(t, "policy", "suggest", savedText(t, "month", text))
		require.Equal(t, exitFailed, code)
		require.Regexp(t, "(?s)month: .*"+want, errOut)
	}
}

// BenchmarkSuggestAndReplayHistory has 500,000 rows: 2,000 workloads with 10 peers and 230 outside clients each.
func BenchmarkSuggestAndReplayHistory(b *testing.B) {
	record := recordOf()
	pod := func(i int) gen.EventPeer {
		return shopPod(i%2000, fmt.Sprint("Deployment/w", i%2000), fmt.Sprint("app=w", i%2000))
	}
	for i := range 2000 * 240 {
		from, k := pod(i+1+i/2000), i/2000
		if k >= 10 {
			from = reservedPeer(fmt.Sprintf("198.18.%d.%d", i%50, k), "world-ipv4")
		}
		for _, e := range verdictsOf(from, pod(i), 8080) {
			row, _ := history.RowOf(&e, nil)
			row.First = row.Last.AddDate(0, 0, -(k % 29)) // a third of the rows is new to the test of what is settled
			record.Add(row)
		}
	}
	require.Len(b, record.Rows(), 500_000)
	file := savedRecord(b, record)
	for a := (&app{out: io.Discard, errOut: io.Discard}); b.Loop(); {
		in, err := a.recordedFile(file, nil).Read()
		require.NoError(b, err)
		require.NoError(b, a.runSuggest(in, suggest.Options{}, settledFlag{}, nil))
	}
}
