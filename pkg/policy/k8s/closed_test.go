package k8s

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/pkg/policy/oracle"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	wtypes "github.com/weirnet/weir/pkg/types"
)

func failClosed(t *testing.T, text string) (*ClosedForm, []*types.Policy) {
	t.Helper()
	object, err := yaml.YAMLToJSON([]byte(text))
	require.NoError(t, err, text)
	form, o := FailClosed(object, "")
	if form == nil {
		return nil, nil
	}
	translated, err := Translate(o, Options{ClusterName: cluster})
	require.NoError(t, err)
	return form, translated.Policies
}

func inTier(tier, rules string) string {
	return "apiVersion: policy.networking.k8s.io/v1alpha2\nkind: ClusterNetworkPolicy\nmetadata: {name: p}\n" +
		"spec: {tier: " + tier + ", priority: 1, subject: {pods: {podSelector: {matchLabels: {app: web}}}}, " + rules + "}"
}

func TestTheClosedFormKeepsWhatCanBeEnforced(t *testing.T) {
	const db, at80, open = "toEndpoints: [{matchLabels: {app: db}}]", "toPorts: [{ports: [{port: '80'}]}]", "\nenableDefaultDeny: {egress: false}"
	// The verdicts are those from web to db and to the outside, each at 80 and 81, then from db to web.
	for _, c := range []struct{ text, verdicts, says string }{
		{cnp("egress: [{toPorts: [{ports: [{port: '80'}], listener: {name: a}}]}, {" + db + "}]"), "++--+", "default deny: egress; left out: spec.egress[0]"},
		{cnp("egress: [{toPorts: [{ports: [{port: '80'}], listener: {}}, {ports: [{port: '81'}]}]}]"), "----+", "left out"},
		{cnp("egress: [{toGroups: [{}]}]" + open), "+++++", "in part; left out"},
		{cnp("egress: [{toGroups: [{}]}]\nenableDefaultDeny: {ingress: true}"), "-----", "ingress, egress"},
		{cnp("egress: [{toRequires: [{}]}, {" + db + "}, {toEntities: [world]}]"), "--+++", "left out: spec.egress[1]; denying more than written: spec.egress[0]"},
		{cnp("egress: [{toRequires: [{matchLabels: {app: db}}]}, {toEntities: [all]}]"), "+++++", "denying more"},
		{cnp("egress: [{toRequires: [{matchLabels: {app: db}}, {matchLabels: {env: none}}]}, {toEntities: [all]}]"), "--+++", "denying more"},
		{cnp("egress: [{toRequires: [{matchExpressions: [{key: app, operator: DoesNotExist}]}]}, {toEntities: [all]}]"), "--+++", "denying more"},
		{cnp("egress: [{toRequires: [{matchLabel: {app: db}}]}, {toEntities: [all]}]"), "--+++", "denying more"},
		{cnp("ingress: [{fromRequires: [{matchLabels: {app: web}}]}, {fromEntities: [all]}]"), "++++-", "denying more"},
		{cnp("egress: [{" + db + ", " + at80 + ", authentication: {mode: required}}, {toEntities: [all]}]"), "-++++", "denying more than written: spec.egress[0]"},
		{cnp("egress: [{" + at80 + ", authentication: {mode: required}}]" + open), "-+-++", "denying more"},
		{cnp("egress: [{" + db + ", toPort: [], authentication: {mode: disabled}, toRequires: []}, {toEntities: [all]}]"), "+++++", "left out: spec.egress[0]"},
		{cnp("egress: [{" + db + "}]\n" + at80), "----+", "left out"},
		{cnp("egress: [{" + db + "}]\ndescripton: a\nlog: 1"), "++--+", "default deny: egress"},
		{cnp("ingres: [{}]"), "++++-", "default deny: ingress"},
		{cnp("egressDeny: [{toGroups: [{}], " + at80 + "}]" + open), "-+-++", "denying more than written: spec.egressDeny[0]"},
		{cnp("egressDeny: [{" + db + ", toPort: []}]" + open), "--+++", "denying more"},
		{cnp("egressDeny: [{" + db + ", toPorts: [{ports: [{port: '80'}], rules: {http: [{}]}}]}]" + open), "-++++", "denying more"},
		{cnp("egressDeny: [null]" + open), "----+", "denying more"},
		{cnp("ingress: []\nenableDefaultDeny: {ingress: true}"), "+++++", "no effect"},
		{ccnp("ingress: [{}]") + "specs: [{nodeSelector: {}, egress: [1]}]", "++++-", "left out: specs[0]"},
		{np("policyTypes: [Egress]\ningress: [1]\negress: [{to: [{}]}, {ports: [{port: 81}]}]"), "-+-++", "left out: spec.egress[0]"},
		{inTier("Admin", "egress: [{action: Accept, to: [{domainNames: [a.test]}]}]"), "+++++", "left out"},
		{inTier("Admin", "egress: [{action: Pass, to: [{domainNames: [a.test]}], protocols: [{tcp: {destinationPort: {number: 80}}}]}]"), "-+-++", "denying more"},
		{"{apiVersion: policy.networking.k8s.io/v1alpha1, kind: BaselineAdminNetworkPolicy, metadata: {name: default}, spec: {subject: {namespaces: {}}, ingress: [1]}}", "--++-", "denying more"},
	} {
		t.Log(c.text)
		form, ps := failClosed(t, c.text)
		require.NotNil(t, form)
		require.Contains(t, form.String(), c.says)
		is := func(i int) bool { return c.verdicts[i] == '+' }
		ask(t, ps, []flow{{"web", "db", "TCP/80", is(0)}, {"web", "db", "TCP/81", is(1)}, {"web", "out10", "TCP/80", is(2)}, {"web", "out10", "TCP/81", is(3)}, {"db", "web", "TCP/80", is(4)}})
	}
}

func TestARequirementAlsoExcludesThePodsOfOtherNamespacesWhichAnotherPolicyAllows(t *testing.T) {
	_, closed := failClosed(t, cnp("ingress: [{fromRequires: [{}]}]"))
	other := policies(t, np("ingress: [{}]"))
	ask(t, append(closed, other...), []flow{{"db", "web", "TCP/80", true}, {"ops", "web", "TCP/80", false}, {"out10", "web", "TCP/80", true}})
}

func TestHostPoliciesAndUnreadableSubjectsHaveNoClosedForm(t *testing.T) {
	for _, change := range [][2]string{{"endpointSelector", "nodeSelector"}, {"matchLabels", "matchLabel"}, {"app: web", "app: null"}, {"spec:", "sepc:"}, {"spec:", "specs:"}, {"/v2", "/v3"}} {
		form, _ := failClosed(t, strings.Replace(ccnp("egress: [{toGroups: [{}]}]"), change[0], change[1], 1))
		require.Nil(t, form, change)
	}
}

// twins writes a policy twice: full is valid, and given hides some of its parts behind fields
// that Weir refuses. So full is one of the meanings that given can have.
type twins struct {
	*rand.Rand
	full, given string
}

func (w *twins) oneOf(texts ...string) string { return texts[w.IntN(len(texts))] }

func (w *twins) add(text string, refused ...string) {
	w.full += text
	if len(refused) > 0 && w.IntN(5) == 0 {
		text = w.oneOf(refused...)
	}
	w.given += text
}

func (w *twins) cilium() {
	w.add(w.oneOf("", "enableDefaultDeny: {ingress: false, egress: false}\n", "enableDefaultDeny: {egress: true}\n"), "enableDefaultDeny: 1\n")
	for _, i := range w.Perm(4)[:1+w.IntN(3)] {
		name, word := []string{"ingress", "egress", "ingressDeny", "egressDeny"}[i], []string{"from", "to"}[i%2]
		w.add(name+": [", name+"s: [")
		for range 1 + w.IntN(3) {
			w.add("{")
			w.add(w.oneOf("", word+"Endpoints: [{}], ", word+"Entities: [cluster], ", word+"CIDR: [203.0.113.0/25], "),
				word+"Groups: [{}], ", word+"Entities: [host, mesh], ", word+"Endpoints: [], future: 1, ")
			w.add(w.oneOf("", "toPorts: [{ports: [{port: '80'}]}]", "toPorts: [{ports: [{port: '81', protocol: TCP}]}]"),
				"authentication: {mode: required}", "toPorts: [{listener: {}}]", "toPort: []", "toPorts: [{ports: [{port: '80'}, {port: '?'}]}]")
			w.add("}, ")
		}
		w.add("]\n")
	}
	w.full, w.given = cnp(w.full), cnp(w.given)
}

func (w *twins) tier() {
	for range 1 + w.IntN(4) {
		w.add(w.oneOf("{action: Accept", "{action: Deny", "{action: Pass"), "{action: Log")
		w.add(w.oneOf(", to: [{namespaces: {}}]", ", to: [{networks: [0.0.0.0/0]}]"), ", to: [{domainNames: [a.test]}]", ", to: [{}]")
		w.add(w.oneOf("}, ", ", protocols: [{tcp: {destinationPort: {number: 80}}}]}, "), ", protocols: [{icmp: {}}]}, ")
	}
	tier := w.oneOf("Admin", "Baseline")
	w.full, w.given = inTier(tier, "egress: ["+w.full+"]"), inTier(tier, "egress: ["+w.given+"]")
}

func TestTheClosedFormNeverAllowsWhatTheFullPolicyDenies(t *testing.T) {
	var connections []oracle.Connection
	for _, peer := range []string{"db", "ops", "host", "node", "out10", "out200"} {
		a, b := netip.MustParseAddr(addrs["web"]), netip.MustParseAddr(addrs[peer])
		for port := uint16(80); port <= 82; port++ {
			connections = append(connections, oracle.Connection{Src: a, Dst: b, Proto: wtypes.ProtoTCP, Port: port}, oracle.Connection{Src: b, Dst: a, Proto: wtypes.ProtoTCP, Port: port})
		}
	}
	everybody := world()
	for seed := range testmode.Size[uint64](400, 1500) {
		random, texts := rand.New(rand.NewPCG(seed, 0)), fmt.Sprint("seed ", seed)
		var full, closed, undamaged []*types.Policy
		for i := range 1 + random.IntN(3) {
			w := &twins{Rand: random}
			[]func(){w.cilium, w.tier}[w.IntN(2)]()
			named := strings.NewReplacer("name: p", fmt.Sprint("name: p", i)).Replace
			_, given := failClosed(t, named(w.given))
			_, same := failClosed(t, named(w.full))
			full, closed, undamaged = append(full, policies(t, named(w.full))...), append(closed, given...), append(undamaged, same...)
			texts += "\nfull:\n" + w.full + "\ngiven:\n" + w.given
		}
		for _, c := range connections {
			allows := func(ps []*types.Policy) bool { return oracle.Judge(everybody, ps, types.ModeDefault, c).Allowed() }
			require.False(t, allows(closed) && !allows(full), "%v passes; %s", c, texts)
			require.Equal(t, allows(full), allows(undamaged), "%v; %s", c, texts)
		}
	}
}
