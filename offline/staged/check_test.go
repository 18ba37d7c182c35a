package staged

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/k8s"
)

const (
	payRule = `{toFQDNs: [{matchName: pay.example.com}]}`
	dnsRule = `{toEntities: [cluster], toPorts: [{ports: [{port: "53"}], rules: {dns: [{matchPattern: "*"}]}}]}`
)

func policyOfWeb(t *testing.T, egress string) simulate.Sketch {
	objects, err := k8s.Decode([]byte(`{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: web, namespace: shop},
  spec: {endpointSelector: {}, egress: [`+egress+`]}}`), "web.yaml")
	require.NoError(t, err)
	policies, err := k8s.TranslateAll(objects, k8s.Options{})
	require.NoError(t, err)
	return simulate.Sketch{Cluster: "default", Policies: policies}
}

// callsOfWeb has a connection to each name, which is open unless it is denied.
func callsOfWeb(t *testing.T, verdict gen.Verdict, names ...string) *history.Record {
	record := &history.Record{Until: time.Now()}
	for i, name := range names {
		row, ok := history.RowOf(&gen.Event{
			Time:        record.Until,
			Verdict:     verdict,
			Direction:   gen.DirectionEgress,
			Proto:       "TCP",
			Source:      gen.EventPeer{IP: "10.0.0.1", Workload: "Deployment/web", Labels: []string{"k8s:io.kubernetes.pod.namespace=shop"}},
			Destination: gen.EventPeer{IP: "192.0.2." + string(rune('1'+i)), Port: 443, Labels: []string{"reserved:world-ipv4"}, Names: []string{name}},
		}, nil)
		require.True(t, ok)

		row.Open = verdict == gen.VerdictAllow
		row.OpenDirect = row.Open
		record.Add(row)
	}
	return record
}

func effects(r Result) map[string]string {
	byServer := map[string]string{}
	for _, d := range r.Disruptions {
		byServer[d.To] = d.Effect
	}
	return byServer
}

func TestAnOpenConnectionToAnAllowedNameIsNotCut(t *testing.T) {
	record := callsOfWeb(t, gen.VerdictAllow, "pay.example.com", "other.example.com")
	for _, agentsListOpenOnes := range []bool{false, true} {
		r, err := Check{Record: record, Staged: policyOfWeb(t, payRule+","+dnsRule), SkipOpen: agentsListOpenOnes}.Run()
		require.NoError(t, err)
		require.Equal(t, map[string]string{"pay.example.com": Reset, "other.example.com": Cut}, effects(r))
	}
}

func TestANameThatThePodMayNotLookUpIsCut(t *testing.T) {
	r, err := Check{Record: callsOfWeb(t, gen.VerdictAllow, "pay.example.com"), Staged: policyOfWeb(t, payRule), SkipOpen: true}.Run()
	require.NoError(t, err)
	require.Equal(t, map[string]string{"pay.example.com": Cut}, effects(r))
}

func TestOnlyVerdictsThatLackedANameAreSuperseded(t *testing.T) {
	r, err := Check{Record: callsOfWeb(t, gen.VerdictAllow, "pay.example.com"), Staged: policyOfWeb(t, payRule+","+dnsRule), SkipOpen: true}.Run()
	require.NoError(t, err)

	line := func(port int, needsLookup bool) gen.Disruption {
		return gen.Disruption{Namespace: "shop", Protocol: "TCP", Port: port, NeedsLookup: needsLookup}
	}
	require.True(t, r.Supersedes(line(443, true)))
	require.False(t, r.Supersedes(line(443, false)))
	require.False(t, r.Supersedes(line(25, true)), "the record has no such connection")
}

func TestDenialsThatStayAreReturned(t *testing.T) {
	record := callsOfWeb(t, gen.VerdictDeny, "pay.example.com", "other.example.com")
	for egress, want := range map[string]int{payRule + "," + dnsRule: 1, payRule: 2, "{toEntities: [world]}": 0} {
		r, err := Check{Record: record, Staged: policyOfWeb(t, egress)}.Run()
		require.NoError(t, err)
		require.Empty(t, r.Disruptions)
		require.Len(t, r.Denied, want, egress)
	}
}
