package suggest_test

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
)

var recordedAt = time.Date(2026, 11, 4, 10, 0, 0, 0, time.UTC)

// call is an allowed connection.
type call struct {
	from, to gen.EventPeer
	port     uint16
	proto    string // empty: TCP
	service  string
	daysAgo  int

	viaService bool // else a Service with a server that is no pod means a cache or a load balancer
}

func podPeer(name, owner string, podLabels map[string]string) gen.EventPeer {
	namespace, _, _ := strings.Cut(name, "/")
	sum := crc32.ChecksumIEEE(fmt.Append(nil, name, podLabels))
	return gen.EventPeer{
		IP:       fmt.Sprintf("10.244.%d.%d", sum>>8&255, 2+sum%250),
		Pod:      name,
		Workload: owner,
		Labels:   labels.PodLabels(labels.Pod{Namespace: namespace, Cluster: "default", Labels: podLabels}).Strings(),
	}
}

// app returns a pod of a Deployment with the label app, and more labels as key=value.
func app(name string, more ...string) gen.EventPeer {
	_, short, _ := strings.Cut(name, "/")
	podLabels := map[string]string{"app": short}
	for _, label := range more {
		key, value, _ := strings.Cut(label, "=")
		podLabels[key] = value
	}
	return podPeer(name+"-5d8f7c9b6-x2k4q", "Deployment/"+short, podLabels)
}

func entity(ip, name string, names ...string) gen.EventPeer {
	return gen.EventPeer{IP: ip, Labels: []string{"reserved:" + name}, Names: names}
}

// recordOf returns a history with a row for each end that is a pod. Unless whole, it lacks the labels of releases.
func recordOf(whole bool, calls ...call) *history.Record {
	r := &history.Record{}
	for _, c := range calls {
		c.to.Port = c.port
		for i, subject := range []gen.EventPeer{c.from, c.to} {
			e := gen.Event{
				Time:        recordedAt.AddDate(0, 0, -c.daysAgo),
				Type:        gen.EventVerdict,
				Verdict:     gen.VerdictAllow,
				Proto:       cmp.Or(c.proto, "TCP"),
				Direction:   []gen.Direction{gen.DirectionEgress, gen.DirectionIngress}[i],
				Source:      c.from,
				Destination: c.to,
			}
			if e.Direction == gen.DirectionEgress {
				e.Destination.Service = c.service
				e.ViaService = c.viaService
			}

			row, ok := history.RowOf(&e, func(string) bool { return whole })
			if ok && subject.Pod != "" && !strings.Contains(subject.Pod, "@") { // a peer keeps its own history
				r.Add(row)
			}
		}
	}
	return r
}

func suggestFor(t *testing.T, cluster *inventory.Inventory, o suggest.Options, calls ...call) suggest.Result {
	t.Helper()
	r, err := suggest.FromHistory(cluster.Connections(recordOf(false, calls...)), cluster, o)
	require.NoError(t, err)
	return r
}

// cut returns the calls that the suggested policies do not allow.
func cut(t *testing.T, r suggest.Result, calls ...call) []string {
	t.Helper()
	connections := traffic.Join(recordOf(true, calls...).Rows())
	require.NotEmpty(t, connections)

	unallowed, err := staged.Unallowed(connections, r.Objects, nil)
	require.NoError(t, err)
	lines := unallowed.Sentences()
	require.NotContains(t, fmt.Sprint(lines), "may not be allowed")
	return lines
}

func yamlOf(t *testing.T, r suggest.Result) string {
	t.Helper()
	text, err := r.Proposal.YAML(nil, r.Proposal.Open)
	require.NoError(t, err)
	return string(text)
}

// clusterOf takes objects as YAML.
func clusterOf(t *testing.T, objects ...string) *inventory.Inventory {
	t.Helper()
	cluster, err := inventory.Read([]byte(strings.Join(objects, "\n---\n")))
	require.NoError(t, err)
	return cluster
}

// deployment has the label app, and no pod.
func deployment(name, container string) string {
	namespace, short, _ := strings.Cut(name, "/")
	return fmt.Sprintf(`{kind: Deployment, metadata: {name: %s, namespace: %s}, spec: {selector: {matchLabels: {app: %[1]s}},
  template: {spec: {containers: [{%[3]s}]}}}}`, short, namespace, container)
}

func service(name, spec string) string {
	namespace, short, _ := strings.Cut(name, "/")
	return fmt.Sprintf(`{kind: Service, metadata: {name: %s, namespace: %s}, spec: {selector: {app: %[1]s}, %[3]s}}`, short, namespace, spec)
}
