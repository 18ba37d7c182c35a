package replay

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/policy/k8s"
	wtypes "github.com/weirnet/weir/pkg/types"
)

var webLabels = []string{"k8s:app=web", "k8s:io.kubernetes.pod.namespace=shop"}

func withCalicoEgress(t *testing.T, rules string) simulate.Sketch {
	docs, err := k8s.Split([]byte(`{apiVersion: projectcalico.org/v3, kind: GlobalNetworkPolicy, metadata: {name: g},
  spec: {selector: app == 'db' || app starts with 'w', egress: [`+rules+`]}}`), "")
	require.NoError(t, err)
	o, err := docs[0].Calico()
	require.NoError(t, err)
	translated, err := k8s.Translate(o, k8s.Options{})
	require.NoError(t, err)
	return simulate.Sketch{Cluster: "default", Policies: translated.Policies}
}

const allowTCP, allowUDP = "{action: Allow, protocol: TCP},", "{action: Allow, protocol: UDP},"

func TestAReplayFollowsTheOrderOfCalicosRules(t *testing.T) {
	r := NewRecording()
	r.Add(&gen.Event{
		Type:        gen.EventVerdict,
		Proto:       "TCP",
		Source:      gen.EventPeer{IP: "10.0.0.1", Pod: "shop/web", Labels: webLabels},
		Destination: gen.EventPeer{IP: "203.0.113.7", Port: 443, Labels: []string{"reserved:world-ipv4"}},
	}, 1)

	for rules, changes := range map[string]int{allowTCP + "{action: Deny}": 0, "{action: Deny}," + allowTCP: 1} {
		got, err := r.Diff(withCalicoEgress(t, allowTCP), withCalicoEgress(t, rules))
		require.NoError(t, err)
		require.Len(t, got.Changes, changes, rules)
	}
}

func TestARuleIsUsedIfOneAlternativeOfItsSelectorUsesIt(t *testing.T) {
	c := &traffic.Connection{}
	c.Key = history.Key{From: &history.End{Labels: webLabels}, To: &history.End{Labels: []string{"reserved:world-ipv4"}}, Protocol: wtypes.ProtoTCP, Port: 443}
	c.Example = history.Example{FromAddr: netip.MustParseAddr("10.0.0.1"), ToAddr: netip.MustParseAddr("203.0.113.7")}

	unused, err := FindUnused([]*traffic.Connection{c}, withCalicoEgress(t, allowTCP+allowUDP))
	require.NoError(t, err)
	require.Len(t, unused, 1)
	require.Contains(t, unused[0].Rule, "egress[1]")
}
