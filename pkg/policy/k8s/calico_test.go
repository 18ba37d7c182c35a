package k8s

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
	wtypes "github.com/weirnet/weir/pkg/types"
	"github.com/weirnet/weir/pkg/workload"
)

func translateCalico(t *testing.T, version, spec string) ([]*types.Policy, error) {
	docs, err := Split([]byte("{apiVersion: "+version+", kind: NetworkPolicy, metadata: {name: p, namespace: shop},\nspec: {"+spec+"}}"), "p.yaml")
	require.NoError(t, err)
	o, err := docs[0].Calico()
	if err != nil {
		return nil, err
	}

	db := &workload.Service{Namespace: "shop", Name: "db", Selector: map[string]string{"app": "db"}, Ports: []workload.ServicePort{
		{NamedPort: workload.NamedPort{Proto: wtypes.ProtoTCP, Port: 1}, Target: workload.PortRef{Number: 5432}},
		{NamedPort: workload.NamedPort{Proto: wtypes.ProtoUDP, Port: 2}, Target: workload.PortRef{Name: "stats"}},
	}}
	translated, err := Translate(o, Options{References: &References{Services: map[string]*workload.Service{"shop/db": db}}})
	return translated.Policies, err
}

// calicoRuleText prints the only rule of some policies as "subject: peers ports".
func calicoRuleText(policies []*types.Policy) string {
	p := policies[len(policies)-1]
	var peers []string
	for _, peer := range p.Rules[0].Peers {
		if peer.CIDR != nil {
			peers = append(peers, fmt.Sprint(peer.CIDR.Prefix, peer.CIDR.Except))
		} else {
			peers = append(peers, peer.Labels.String())
		}
	}

	text := fmt.Sprintf("%s: %s %v", p.Subject, strings.Join(peers, " or "), p.Rules[0].Ports)
	return strings.NewReplacer("k8s:", "", "io.kubernetes.pod.namespace", "ns", "io.cilium.k8s.policy.", "").Replace(text)
}

func TestARuleOfCalicoBecomesPeersAndPorts(t *testing.T) {
	for rule, want := range map[string]string{
		"destination: {selector: a == 'b' || has(c)}":                            "ns=shop: a=b, ns=shop or c, ns=shop []",
		"destination: {serviceAccounts: {names: [x]}, namespaceSelector: all()}": "ns=shop: serviceaccount=x, ns []",
		"source: {selector: a ends with 'b'}":                                    "a ends with (b), ns=shop:  []",
		"destination: {notNets: [10.0.0.0/8]}":                                   "ns=shop: 0.0.0.0/0 [10.0.0.0/8] []",
		"destination: {nets: [192.0.2.1]}":                                       "ns=shop: 192.0.2.1/32 [] []",
		"source: {nets: [0.0.0.0/0]}":                                            "ns=shop: 0.0.0.0/0 [] []",
		"ipVersion: 6":                                                           "ns=shop: ::/0 [] []",
		"protocol: 47":                                                           "ns=shop:  [*/47]",
		"ipVersion: 4, protocol: ICMP, icmp: {type: 0}":                          "ns=shop:  [type 0 (EchoReply)/ICMP]",
		"protocol: TCP, destination: {ports: ['80', '1:9'], notPorts: [3, 80]}":  "ns=shop:  [1-2/TCP 4-9/TCP]",
		"protocol: UDP, destination: {notPorts: ['0:53', 65535]}":                "ns=shop:  [54-65534/UDP]",
		"destination: {ports: [dns]}":                                            "ns=shop:  [dns/TCP dns/UDP dns/SCTP]",
		"destination: {services: {name: db}}":                                    "ns=shop: app=db, ns=shop [5432/TCP stats/UDP]",
		"protocol: TCP, destination: {services: {name: db}}":                     "ns=shop: app=db, ns=shop [5432/TCP]",
		"destination: {services: {name: kubernetes, namespace: default}}":        "ns=shop: reserved:kube-apiserver [443/TCP 6443/TCP]",
	} {
		policies, err := translateCalico(t, "projectcalico.org/v3", "egress: [{action: Allow, "+rule+"}]")
		require.NoError(t, err, rule)
		require.Equal(t, want, calicoRuleText(policies), rule)
	}
}

func TestMissingTypesOfCalicoDependOnTheAPIGroup(t *testing.T) {
	for _, c := range []struct {
		version, spec   string
		ingress, egress bool
	}{
		{"projectcalico.org/v3", "", true, false},
		{"projectcalico.org/v3", "egress: [{action: Allow}]", false, true},
		{"projectcalico.org/v3", "egress: [{action: Log}], ingress: [{action: Allow}]", true, true},
		{"crd.projectcalico.org/v1", "ingress: [{action: Allow}]", true, true},
		{"crd.projectcalico.org/v1", "types: [Egress]", false, true},
	} {
		policies, err := translateCalico(t, c.version, c.spec)
		require.NoError(t, err)
		require.Equal(t, [2]bool{c.ingress, c.egress}, [2]bool{policies[0].IsolatesIngress, policies[0].IsolatesEgress}, c)
	}
}

func TestAFormOfCalicoThatCannotBeJudgedIsRefusedWithItsField(t *testing.T) {
	for rule, want := range map[string]string{
		"protocol: TCP, source: {ports: [1]}":                  ".source.ports: is not supported",
		"protocol: ICMP, icmp: {type: 3, code: 1}":             ".icmp.code: is not supported",
		"notProtocol: UDP":                                     ".notProtocol: is not supported",
		"http: {methods: [GET]}":                               ".http: is not supported",
		"source: {selector: has(a), notNets: [10.0.0.0/8]}":    ".source: is not supported",
		"destination: {nets: [10.0.0.0/8]}":                    ".destination: is not supported",
		"ipVersion: 4, source: {selector: has(a)}":             ": is not supported",
		"source: {serviceAccounts: {selector: has(a)}}":        ".source.serviceAccounts.selector: is not supported",
		"protocol: TCP, destination: {notPorts: [http]}":       ".destination.notPorts: is not supported",
		"destination: {ports: [80]}":                           ".destination.ports[0]: needs the protocol",
		"protocol: TCP, destination: {ports: [80-90]}":         `.destination.ports[0]: "80-90" is not a port`,
		"source: {nets: [10.0.0.0/8, '::/0']}":                 ".source: has both IPv4 and IPv6",
		"source: {selecter: has(a)}":                           ".source.selecter: is an unknown field; did you mean selector?",
		"source: {services: {name: db}, selector: has(other)}": ".source.services: cannot be combined",
	} {
		_, err := translateCalico(t, "projectcalico.org/v3", "ingress: [{action: Allow, "+rule+"}]")
		require.ErrorContains(t, err, "p.yaml:2: ", rule)
		require.ErrorContains(t, err, "spec.ingress[0]"+want, rule)
	}
}
