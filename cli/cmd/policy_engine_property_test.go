package cmd

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/cli/ui"
	"github.com/weirnet/weir/offline/denials"
	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/pkg/flow/wire"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/labels"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/oracle"
	"github.com/weirnet/weir/pkg/policy/otherengine"
	"github.com/weirnet/weir/pkg/policy/target"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/testutils/testmode"
	wtypes "github.com/weirnet/weir/pkg/types"
)

var (
	recordedEnds = []gen.EventPeer{
		shopPod(1, "StatefulSet/db", "app=db", "role=primary"),
		shopPod(2, "StatefulSet/db", "app=db", "role=replica"),
		shopPod(3, "Deployment/web", "app=web", "team=red"),
		shopPod(4, "Deployment/api", "app=api", "team=red"),
		{IP: "192.0.2.7", Labels: []string{"reserved:world-ipv4"}},
		{IP: "198.51.100.1", Labels: []string{"reserved:kube-apiserver"}}, // no NetworkPolicy can name the entity
	}
	// No command knows these pods, although the selectors of the others match them.
	unrecordedEnds = []gen.EventPeer{
		shopPod(5, "StatefulSet/db", "app=db", "role=standby"),
		shopPod(6, "Deployment/web", "app=web"),
	}
)

type shopCall struct {
	from, to gen.EventPeer
	port     uint16
}

func (c shopCall) String() string {
	return fmt.Sprintf("%v -> %v %d", c.from.Labels, c.to.Labels, c.port)
}

func callsAmong(ends []gen.EventPeer) []shopCall {
	return slices.DeleteFunc(everyCall(ends), func(c shopCall) bool { return c.from.Pod == "" })
}

func everyCall(ends []gen.EventPeer) (calls []shopCall) {
	for _, from := range ends {
		for _, to := range ends {
			for _, port := range somePorts {
				if from.IP != to.IP {
					calls = append(calls, shopCall{from, to, port})
				}
			}
		}
	}
	return calls
}

// drawPolicyOfEitherKind returns a policy that isolates one direction.
func drawPolicyOfEitherKind(t *rapid.T, name string) string {
	selectors := rapid.SampledFrom([]string{
		"{}",
		"{matchLabels: {app: db}}",
		"{matchLabels: {app: db, role: primary}}",
		"{matchLabels: {app: web}}",
		"{matchLabels: {team: red}}",
		"{matchExpressions: [{key: role, operator: NotIn, values: [standby, primary]}]}",
	})
	subject, peer := selectors.Draw(t, "subject"), selectors.Draw(t, "peer")
	port := rapid.SampledFrom(somePorts).Draw(t, "port")

	direction, side := "ingress", "from"
	if rapid.Bool().Draw(t, "egress") {
		direction, side = "egress", "to"
	}

	if rapid.Bool().Draw(t, "plain") {
		const text = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: %s, namespace: shop},\n" +
			"  spec: {podSelector: %s, policyTypes: [%s], %s: [{%s: [{podSelector: %s}], ports: [{port: %d}]}]}}\n"
		return fmt.Sprintf(text, name, subject, strings.ToUpper(direction[:1])+direction[1:], direction, side, peer, port)
	}

	section := direction + rapid.SampledFrom([]string{"", "", "", "", "Deny"}).Draw(t, "effect")
	const text = "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: %s, namespace: shop},\n" +
		"  spec: {endpointSelector: %s, %s: [{%sEndpoints: [%s], toPorts: [{ports: [{port: '%d', protocol: TCP}]}]}]}}\n"
	return fmt.Sprintf(text, name, subject, section, side, peer, port)
}

// shopPolicies are judged by the oracle, which shares no code with the commands.
type shopPolicies []*types.Policy

func policiesOfFiles(t require.TestingT, files map[string]string) (all shopPolicies) {
	for _, name := range slices.Sorted(maps.Keys(files)) {
		objects, err := k8s.Decode([]byte(files[name]), name)
		require.NoError(t, err)
		policies, err := k8s.TranslateAll(objects, k8s.Options{ClusterName: "default"})
		require.NoError(t, err)
		all = append(all, policies...)
	}
	return all
}

func (p shopPolicies) plain() shopPolicies {
	return slices.DeleteFunc(slices.Clone(p), func(one *types.Policy) bool { return one.Resource.Kind != k8s.KindNetworkPolicy })
}

func (p shopPolicies) judge(c shopCall) oracle.Verdict {
	w := &oracle.World{}
	for _, end := range []gen.EventPeer{c.from, c.to} {
		addr := netip.MustParseAddr(end.IP)
		if parsed, _ := labels.ParseArray(end.Labels...); end.Pod != "" {
			w.Pods = append(w.Pods, oracle.Pod{Name: end.Pod, Labels: parsed, Addrs: []netip.Addr{addr}})
		} else if parsed.HasReserved(labels.NameKubeAPIServer) {
			w.APIServers = append(w.APIServers, addr)
		}
	}

	connection := oracle.Connection{Src: netip.MustParseAddr(c.from.IP), Dst: netip.MustParseAddr(c.to.IP), Proto: wtypes.ProtoTCP, Port: c.port}
	return oracle.Judge(w, p, types.ModeDefault, connection)
}

func (p shopPolicies) allow(c shopCall) bool { return p.judge(c).Allowed() }

// repair is a cluster with a denied call.
type repair struct {
	test   *testing.T
	files  map[string]string
	passed []shopCall
	denied shopCall
}

// record has the calls that pass, and the denied one with an outcome at each end that denies it.
func (r repair) record(t require.TestingT, outcome gen.EventType) *history.Record {
	var events [][]gen.Event
	for _, c := range r.passed {
		events = append(events, verdictsOf(c.from, c.to, c.port))
	}

	verdict := policiesOfFiles(t, r.files).judge(r.denied)
	for i, e := range verdictsOf(r.denied.from, r.denied.to, r.denied.port) {
		if []oracle.Judgement{verdict.Egress, verdict.Ingress}[i].Verdict == types.Deny {
			e.Type, e.Verdict, e.Reason = outcome, gen.VerdictDeny, "policy-default-deny"
		}
		events = append(events, []gen.Event{e})
	}
	return recordOf(events...)
}

func (r repair) request(t require.TestingT, outcome gen.EventType) denials.Request {
	return denials.Request{
		Record:   r.record(t, outcome),
		For:      "shop/" + r.denied.from.Workload,
		Policies: simulate.Sketch{Cluster: "default", Policies: policiesOfFiles(t, r.files)},
		Complete: true,
		Engine:   otherengine.Engine{Name: "kube-router"},
	}
}

func (r repair) withFile(text string) map[string]string {
	files := maps.Clone(r.files)
	files["repair.yaml"] = text
	return files
}

// byCommand runs weir policy suggest on the files, which the last flag must take.
func (r repair) byCommand(t require.TestingT, outcome gen.EventType, flags ...string) (files map[string]string, warnings string) {
	top := repositoryOf(r.test, r.files)
	args := slices.Concat([]string{"policy", "suggest", savedRecord(r.test, r.record(t, outcome))}, flags, []string{filepath.Join(top, "p")})
	code, _, errOut := runWeir(r.test, args...)
	require.Equal(t, exitOK, code, errOut)
	return filesIn(t, top), errOut
}

func (r repair) byPlan(t require.TestingT, plan denials.Plan) (files map[string]string, warnings string) {
	policies, err := plan.Policies()
	require.NoError(t, err)

	var text string
	for _, p := range policies {
		text += "---\n" + p.Text
	}
	return r.withFile(text), strings.Join(plan.Warnings, "\n")
}

func (r repair) byUI(t require.TestingT) (files map[string]string, warnings string) {
	event := verdictsOf(r.denied.from, r.denied.to, r.denied.port)[0]
	event.Type, event.Verdict, event.Reason = gen.EventDrop, gen.VerdictDeny, "policy-default-deny"
	x := &flowv1.ExplainResponse{Event: asJSON(t, event)}

	policies := policiesOfFiles(t, r.files)
	connections := traffic.Join(recordOf([]gen.Event{event}).Rows())
	_, err := replay.Judge(connections, simulate.Sketch{Cluster: "default", Policies: policies}, func(_ *traffic.Connection, v replay.Verdict) {
		v.Policies = policies
		x.Judgements = wire.Judgements(v.Explanation)
	})
	require.NoError(t, err)

	found, err := ui.RemedyFor(x, suggest.Surroundings{})
	require.NoError(t, err)
	return r.withFile(found.YAML), strings.Join(slices.Concat(found.Obstacles, found.Notes), "\n")
}

func asJSON(t require.TestingT, value any) string {
	text, err := json.Marshal(value)
	require.NoError(t, err)
	return string(text)
}

func TestARepairPassesInBothEnginesAndCutsNothing(t *testing.T) {
	testmode.FewerChecks(t, 30)
	for _, way := range []struct {
		name string
		run  func(require.TestingT, repair) (files map[string]string, warnings string)
		// isolates says that the command may give a workload its first policy, which closes in Weir what was not recorded.
		isolates bool
	}{
		{name: "denied, into files", run: func(t require.TestingT, r repair) (map[string]string, string) {
			return r.byCommand(t, gen.EventDrop, "--denied", "--for", "shop/"+r.denied.from.Workload, "--into")
		}},
		{name: "denied, printed", run: func(t require.TestingT, r repair) (map[string]string, string) {
			plan, err := r.request(t, gen.EventDrop).Plan()
			require.NoError(t, err)
			return r.byPlan(t, plan)
		}},
		{name: "the UI", run: func(t require.TestingT, r repair) (map[string]string, string) { return r.byUI(t) }},
		{name: "learning", isolates: true, run: func(t require.TestingT, r repair) (map[string]string, string) {
			request := r.request(t, gen.EventAudit)
			for _, c := range r.passed {
				request.From = append(request.From, "shop/"+c.from.Workload)
			}
			plan, err := request.Learn()
			require.NoError(t, err)
			return r.byPlan(t, plan)
		}},
		{name: "a later suggestion", isolates: true, run: func(t require.TestingT, r repair) (map[string]string, string) {
			return r.byCommand(t, gen.EventAudit, "--output-dir")
		}},
	} {
		t.Run(way.name, func(t *testing.T) {
			mendedForEngine := 0
			rapid.Check(t, func(rt *rapid.T) {
				r := drawRepair(rt, t, way.name == "a later suggestion")
				before := policiesOfFiles(rt, r.files)
				files, warnings := way.run(rt, r)
				after := policiesOfFiles(rt, files)
				report := fmt.Sprintf("%s\n%v\n%s", r.denied, files, warnings)

				if !after.allow(r.denied) {
					require.Contains(rt, warnings, "deny rule", report)
				} else if !after.plain().allow(r.denied) {
					require.Regexp(rt, `(kube-router|plugin enforces NetworkPolicies).*NetworkPolicy shop/`, warnings, report)
				} else if !before.plain().allow(r.denied) {
					mendedForEngine++
				}

				for _, p := range after.plain() {
					require.Equal(rt, !strings.HasPrefix(p.Resource.Name, "own-"), p.IsSupplement(), "%s\n%s", p.Resource, report)
				}
				for _, c := range callsAmong(slices.Concat(recordedEnds, unrecordedEnds)) {
					require.True(rt, after.plain().allow(c) || !before.plain().allow(c), "the other engine cuts %s\n%s", c, report)
					require.True(rt, way.isolates || after.allow(c) || !before.allow(c), "Weir cuts %s\n%s", c, report)
				}
				for _, c := range r.passed {
					require.True(rt, after.allow(c), "Weir cuts %s\n%s", c, report)
				}
			})
			require.Positive(t, mendedForEngine, "no repair needed a NetworkPolicy")
		})
	}
}

// drawRepair draws policies and one call that Weir denies. With hasSuggestions, each workload has an earlier suggestion.
func drawRepair(rt *rapid.T, t *testing.T, hasSuggestions bool) repair {
	r := repair{test: t, files: map[string]string{}}
	for i := range rapid.IntRange(1, 5).Draw(rt, "policies") {
		r.files[fmt.Sprintf("p/own-%d.yaml", i)] = drawPolicyOfEitherKind(rt, fmt.Sprint("own-", i))
	}
	if hasSuggestions {
		for _, app := range []string{"db", "web", "api"} {
			const text = "apiVersion: cilium.io/v2\nkind: CiliumNetworkPolicy\nmetadata: {name: suggested-%s, namespace: shop}\n" +
				"spec:\n  endpointSelector: {matchLabels: {app: %[1]s}}\n  ingress:\n    - {}\n  egress:\n    - {}\n"
			r.files["p/shop/"+app+".yaml"] = fmt.Sprintf(text, app)
		}
	}

	policies := policiesOfFiles(rt, r.files)
	var denied []shopCall
	for _, c := range callsAmong(recordedEnds) {
		switch verdict := policies.judge(c); {
		case verdict.Allowed() && policies.plain().allow(c):
			r.passed = append(r.passed, c)
		case verdict.Allowed():
		case hasSuggestions && (verdict.Egress.Ref.Kind == types.KindPolicy || verdict.Ingress.Ref.Kind == types.KindPolicy):
			// A whole suggestion says nothing of the user's own rules.
		default:
			denied = append(denied, c)
		}
	}
	if len(denied) == 0 {
		rt.Skip("the policies allow everything")
	}

	r.denied = rapid.SampledFrom(denied).Draw(rt, "call")
	return r
}

func TestADifferenceBesideAnEngineIsThatOfBothVerdicts(t *testing.T) {
	pods := slices.DeleteFunc(slices.Concat(recordedEnds, unrecordedEnds), func(e gen.EventPeer) bool { return e.Pod == "" })
	clusterWith := func(t require.TestingT, policies shopPolicies) *simulate.Cluster {
		w := simulate.World{Policies: policies, Engine: otherengine.Engine{Name: "kube-router"}}
		for _, p := range pods {
			parsed, _ := labels.ParseArray(p.Labels...)
			w.Pods = append(w.Pods, simulate.Pod{Name: p.Pod, Labels: parsed, Addrs: []netip.Addr{netip.MustParseAddr(p.IP)}})
		}
		cluster, err := simulate.New(w, nil)
		require.NoError(t, err)
		return cluster
	}

	t.Run("a rule for everybody changes only its kind", func(t *testing.T) {
		const plain = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: a, namespace: shop}, spec: {podSelector: {}, ingress: [%s]}}"
		const ofCilium = "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: a, namespace: shop}, " +
			"spec: {endpointSelector: {}, ingress: [{toPorts: [{ports: [{port: '80', protocol: TCP}]}]}]}}"
		before := policiesOfFiles(t, map[string]string{"a": fmt.Sprintf(plain, "{ports: [{port: 80}]}")})
		after := policiesOfFiles(t, map[string]string{"a": fmt.Sprintf(plain, ""), "b": ofCilium})

		difference, err := simulate.Diff(clusterWith(t, before), clusterWith(t, after), simulate.Query{})
		require.NoError(t, err)
		require.True(t, slices.ContainsFunc(difference.Changes, func(c simulate.Change) bool { return slices.Contains(c.From, pods[0].Pod) }))
	})

	rapid.Check(t, func(rt *rapid.T) {
		files := map[string]string{}
		for i := range rapid.IntRange(1, 4).Draw(rt, "policies") {
			files[fmt.Sprint(i)] = drawPolicyOfEitherKind(rt, fmt.Sprint("own-", i))
		}
		before := policiesOfFiles(rt, files)
		files["0"] = drawPolicyOfEitherKind(rt, "own-0")
		after := policiesOfFiles(rt, files)

		port := rapid.SampledFrom(somePorts).Draw(rt, "asked port")
		asked, err := target.ParsePort(fmt.Sprint(port))
		require.NoError(rt, err)
		difference, err := simulate.Diff(clusterWith(rt, before), clusterWith(rt, after), simulate.Query{Ports: []target.Port{asked}})
		require.NoError(rt, err)

		for _, c := range callsAmong(pods) {
			c.port = port
			passed, passes := before.allow(c) && before.plain().allow(c), after.allow(c) && after.plain().allow(c)
			isListed := slices.ContainsFunc(difference.Changes, func(change simulate.Change) bool {
				return slices.Contains(change.From, c.from.Pod) && slices.Contains(change.To, c.to.Pod)
			})
			require.Equal(rt, passed != passes, isListed, "%s\n%v", c, files)
		}
	})
}
