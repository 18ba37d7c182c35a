package recording

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/inventory"
	"github.com/weirnet/weir/offline/staged"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/types"
)

var recordBegan = time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC)

// endNamed takes an outside address, or a Deployment as NAMESPACE/NAME. Namespaces that begin with pr- are previews of a chart.
func endNamed(name string, addr netip.Addr) (*history.End, netip.Addr) {
	if outside, err := netip.ParseAddr(name); err == nil {
		return &history.End{Labels: []string{"reserved:world-ipv4"}, Prefix: netip.PrefixFrom(outside, 32)}, outside
	}

	namespace, app, _ := strings.Cut(name, "/")
	pod := labels.Pod{Namespace: namespace, Cluster: "default", Labels: map[string]string{"app": app}}
	if strings.HasPrefix(namespace, "pr-") {
		pod.NamespaceLabels = map[string]string{"purpose": "preview", "number": namespace[3:]}
		pod.Labels["app.kubernetes.io/instance"] = namespace
		app = namespace + "-" + app
	}
	return &history.End{Labels: labels.PodLabels(pod).Strings(), Workload: "Deployment/" + app}, addr
}

// recordWith takes calls as "CLIENT SERVER PORT", and "via" after one that went through a Service.
func recordWith(t *testing.T, calls ...string) *history.Record {
	end := recordBegan.Add(time.Hour)
	r := &history.Record{Until: end, Nodes: []history.Coverage{{Node: "n1", Watched: []history.Interval{{From: recordBegan, To: end}}}}}
	for i, call := range calls {
		row := history.Row{First: recordBegan, Last: end, Days: 1, ViaService: strings.HasSuffix(call, " via")}
		var from, to string
		_, err := fmt.Sscan(call, &from, &to, &row.Port)
		require.NoError(t, err)

		row.Protocol, row.Outcome = types.ProtoTCP, history.Allowed
		row.From, row.Example.FromAddr = endNamed(from, netip.AddrFrom4([4]byte{10, 1, byte(i), 5}))
		row.To, row.Example.ToAddr = endNamed(to, netip.AddrFrom4([4]byte{10, 1, byte(i), 6}))
		if row.From.Namespace() != "" {
			r.Add(row)
		}
		if row.Ingress = true; row.To.Namespace() != "" {
			r.Add(row)
		}
	}
	return r
}

func clusterWith(t *testing.T, objects ...string) *inventory.Inventory {
	cluster, err := inventory.Read([]byte("---\n" + strings.Join(objects, "\n---\n")))
	require.NoError(t, err)
	return cluster
}

// deployed returns a Deployment, and its Service with the given type, which leads from 80 to 8080.
func deployed(name, serviceType string) string {
	namespace, app, _ := strings.Cut(name, "/")
	return fmt.Sprintf(`{kind: Deployment, metadata: {namespace: %s, name: %s}, spec: {selector: {matchLabels: {app: %[2]s}}}}
---
{kind: Service, metadata: {namespace: %[1]s, name: %[2]s}, spec: {type: %[3]s, selector: {app: %[2]s}, ports: [{port: 80, targetPort: 8080}]}}`,
		namespace, app, serviceType)
}

func suggestion(t *testing.T, cluster *inventory.Inventory, o suggest.Options, calls ...string) suggest.Result {
	r, err := Recording{Record: recordWith(t, calls...), Cluster: cluster}.Suggest(o)
	require.NoError(t, err)
	return r
}

func allows(t *testing.T, r suggest.Result, call string) bool {
	denied, err := staged.Unallowed(traffic.Join(recordWith(t, call).Rows()), r.Objects, nil)
	require.NoError(t, err)
	return len(denied) == 0
}

// subjectsOf returns those of the one warning that begins with a text.
func subjectsOf(t *testing.T, r suggest.Result, beginning string) (subjects []string) {
	for _, line := range r.Warnings {
		if strings.HasPrefix(line, beginning) {
			require.Nil(t, subjects, "a kind has one line")
			subjects = strings.Split(line[strings.LastIndex(line, ": ")+2:], ", ")
		}
	}
	return subjects
}
