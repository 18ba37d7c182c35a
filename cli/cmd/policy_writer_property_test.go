package cmd

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
	networkingv1 "k8s.io/api/networking/v1"
	"pgregory.net/rapid"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/replay"
	"github.com/weirnet/weir/offline/traffic"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/policy/explain"
	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/testutils/testmode"
)

var (
	somePods  = []gen.EventPeer{shopDB, shopWeb, shopAPI}
	somePorts = []uint16{80, 5432}
)

// drawPolicy returns the text of a policy for the database, as people write and save them.
func drawPolicy(t *rapid.T, name string) string {
	const inFlowStyle = "---\n{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: db, namespace: shop}, " +
		"spec: {podSelector: {matchLabels: {app: db}}, ingress: [{from: [{podSelector: {matchLabels: {app: api}}}]}]}}\n"
	text := rapid.SampledFrom([]string{
		databaseForAPI,
		databaseForAPI + "  egress:\n  - ports: [{port: 80}]\n",
		strings.Replace(databaseForAPI, "ingress:", "ingress: &rules", 1),
		"# mine\n" + podNamed("db") + "--- # next\n" + databaseForAPI + "\n# the end",
		inFlowStyle,
		"apiVersion: v1\nkind: List\nitems:\n- " + strings.TrimPrefix(inFlowStyle, "---\n"),
	}).Draw(t, "policy")
	text = strings.Replace(text, "name: db\n", "name: "+name+"\n", 1)
	text = strings.Replace(text, "NetworkPolicy, metadata: {name: db,", "NetworkPolicy, metadata: {name: "+name+",", 1)

	forms := []func(string) string{strings.Clone, strings.Clone, withCRLF, inUTF16, func(text string) string { return "\ufeff" + text }}
	return rapid.SampledFrom(forms).Draw(t, "form")(text)
}

// drawRepository returns files, the folder that deploys them, and the paths that a user may give.
func drawRepository(t *rapid.T) (files map[string]string, root string, paths []string) {
	name := rapid.SampledFrom([]string{"db", "suggested-db"}).Draw(t, "name")
	policy := drawPolicy(t, name)

	switch rapid.SampledFrom([]string{"plain", "link", "overlay", "overlay", "chart"}).Draw(t, "layout") {
	case "plain":
		return map[string]string{"p/shop/db.yaml": policy}, "p", []string{"p", "p/shop/db.yaml"}
	case "link":
		return map[string]string{"q/db.yaml": policy, "p/db.yaml": "-> ../q/db.yaml", "p/shop": "-> ../q"}, "p", []string{"p", "p/db.yaml"}
	case "chart":
		files = map[string]string{"c/Chart.yaml": chartOfDatabase, "c/templates/db.yaml": policy, "c/examples/db.yaml": drawPolicy(t, name)}
		return files, "c", []string{"c", "c/templates"}
	}

	files = overlayWithPatch(rapid.SampledFrom([]string{
		"policyTypes: [Ingress, Egress], egress: [{}]",
		"ingress: [{ports: [{port: 80}]}]",
		"policyTypes: [Ingress]",
	}).Draw(t, "patch"))
	files["base/db.yaml"] = policy
	files["base/kustomization.yaml"] = "resources: [db.yaml]\n"
	delete(files, "base/pods.yaml")
	files["prod/patch.yaml"] = strings.Replace(files["prod/patch.yaml"], "name: db", "name: "+name, 1)
	files["prod/kustomization.yaml"] += rapid.SampledFrom([]string{"", "", "namespace: other\n", "namePrefix: prod-\n"}).Draw(t, "transformer")
	return files, "prod", []string{"prod", ".", "prod/patch.yaml"}
}

// allowedByRules judges all calls between the pods by what a folder deploys. It returns the ends at which a rule allows one.
func allowedByRules(t require.TestingT, root string) (ends map[string]bool, readable bool) {
	side, err := workspace.Open(workspace.Options{}, root)
	require.NoError(t, err)
	f, err := side.ReadComplete()
	if err != nil {
		return nil, false
	}

	var events [][]gen.Event
	for _, from := range somePods {
		for _, to := range somePods {
			for _, port := range somePorts {
				events = append(events, verdictsOf(from, to, port))
			}
		}
	}

	ends = map[string]bool{}
	_, err = replay.Judge(traffic.Join(recordOf(events...).Rows()), f.Sketch, func(c *traffic.Connection, v replay.Verdict) {
		for _, j := range []*explain.Judgement{v.Egress, v.Ingress} {
			if j != nil && j.Verdict == types.Allow && j.Decider().Kind == types.KindPolicy {
				ends[fmt.Sprint(c, " at ", j.Direction)] = true
			}
		}
	})
	require.NoError(t, err)
	return ends, true
}

// onlyGrew reports whether a text has all characters of an earlier one, in their order and encoding.
func onlyGrew(before, after string) bool {
	decoded := func(raw string) string {
		text, _, _ := transform.String(unicode.BOMOverride(transform.Nop), raw)
		return text
	}

	rest := decoded(before)
	for _, r := range decoded(after) {
		rest = strings.TrimPrefix(rest, string(r))
	}
	sameLineEnds := !strings.Contains(before, "\r\n") || strings.Count(after, "\r\n") == strings.Count(after, "\n")
	return rest == "" && sameLineEnds && before[0] == after[0]
}

func TestTheWriterRefusesOrLosesNoRuleAndNoByte(t *testing.T) {
	testmode.FewerChecks(t, 40)
	outcomes := map[int]int{}
	rapid.Check(t, func(rt *rapid.T) {
		files, root, paths := drawRepository(rt)
		top := repositoryOf(t, files)
		root = filepath.Join(top, root)
		allowed, readable := allowedByRules(rt, root)
		if !readable {
			rt.Skip("Helm or kustomize refuses this form")
		}

		events := [][]gen.Event{deniedAtServer(shopWeb, shopDB, 5432)}
		for range rapid.IntRange(1, 4).Draw(rt, "calls") {
			pair := rapid.Permutation(somePods).Draw(rt, "ends")
			verdicts := rapid.SampledFrom([]func(from, to gen.EventPeer, port uint16) []gen.Event{verdictsOf, deniedAtServer}).Draw(rt, "outcome")
			events = append(events, verdicts(pair[0], pair[1], rapid.SampledFrom(somePorts).Draw(rt, "port")))
		}

		flags := rapid.SampledFrom([]string{"--denied --for shop/web --into", "--output-dir", "--shared --output-dir"}).Draw(rt, "flags")
		args := append([]string{"policy", "suggest", savedRecord(t, recordOf(events...))}, strings.Fields(flags)...)
		code, _, errOut := runWeir(t, append(args, filepath.Join(top, rapid.SampledFrom(paths).Draw(rt, "path")))...)

		outcomes[code]++
		after := filesIn(rt, top)
		if code != exitOK {
			require.Equal(rt, files, after, errOut)
			return
		}

		for name := range files {
			require.True(rt, onlyGrew(files[name], after[name]), "%s became %q", name, after[name])
		}
		now, readable := allowedByRules(rt, root)
		require.True(rt, readable)
		for end := range allowed {
			require.True(rt, now[end], "%s is no longer allowed", end)
		}
	})

	require.Positive(t, outcomes[exitFailed])
	require.Greater(t, outcomes[exitOK], outcomes[exitFailed], "the writer must not pass by refusing")
}

// environment is an overlay with the apps that it deploys, or that run in its cluster.
type environment struct {
	dir   string
	alive []string
}

// drawOverlays returns a base with one or two overlays. The first is that of the cluster of clusterWithIdleWorker.
func drawOverlays(t *rapid.T) (files map[string]string, all []environment) {
	apps := []string{"db", "web", "worker", "importer", "legacy"}
	someApps := func(least int) *rapid.Generator[[]string] {
		return rapid.SliceOfNDistinct(rapid.SampledFrom(apps), least, 3, rapid.ID)
	}

	files = map[string]string{}
	namesNamespace := rapid.Bool().Draw(t, "the files name the namespace")
	addPolicies := func(dir, prefix string) (listed []string) {
		for _, app := range someApps(1).Draw(t, "policies") {
			text := ingressPolicy(prefix+app, app, someApps(1).Draw(t, "clients")...)
			if namesNamespace {
				text = placedIn("shop", text)
			}

			files[dir+"/shop/"+app+".yaml"] = text
			if listed == nil || rapid.IntRange(0, 3).Draw(t, "listed") < 3 {
				listed = append(listed, "shop/"+app+".yaml")
			}
		}
		return listed
	}
	resources := func(paths []string) string { return "resources:\n- " + strings.Join(paths, "\n- ") + "\n" }
	files["base/kustomization.yaml"] = resources(addPolicies("base", "suggested-"))

	all = []environment{{dir: "prod", alive: []string{"db", "web", "worker"}}}
	if rapid.Bool().Draw(t, "shared") {
		all = append(all, environment{dir: "staging", alive: someApps(0).Draw(t, "running")})
	}

	for i, e := range all {
		listed := addPolicies(e.dir, e.dir+"-")
		listed = append(listed, rapid.SampledFrom([]string{"../base", "../base", "../prod"}[:2+i]).Draw(t, "base"))
		for _, app := range someApps(0).Draw(t, "deployed") {
			name := e.dir + "-" + app
			files[e.dir+"/"+name+".yaml"] = strings.Replace(podNamed(app), "name: "+app, "name: "+name, 1)
			listed = append(listed, name+".yaml")
			all[i].alive = append(all[i].alive, app)
		}

		namespace := rapid.SampledFrom([]string{"namespace: shop\n", "", "namespace: other\n"}[:2+i]).Draw(t, "namespace")
		if namespace == "" && !namesNamespace {
			namespace = "namespace: shop\n"
		}
		files[e.dir+"/kustomization.yaml"] = namespace + resources(listed)
	}
	return files, all
}

// rulesOf lists the living apps that an overlay isolates, and the living clients that they admit.
func rulesOf(t require.TestingT, top string, e environment) (rules []string) {
	deployed, err := workspace.Renderer(workspace.Options{})(filepath.Join(top, e.dir))
	require.NoError(t, err)
	require.Empty(t, deployed.Problems)

	for _, o := range deployed.Policies {
		policy, isPlain := o.Value.(*networkingv1.NetworkPolicy)
		if !isPlain || !slices.Contains(e.alive, policy.Spec.PodSelector.MatchLabels["app"]) {
			continue
		}

		rules = append(rules, o.ID())
		for _, rule := range policy.Spec.Ingress {
			for _, peer := range rule.From {
				if peer.PodSelector != nil && slices.Contains(e.alive, peer.PodSelector.MatchLabels["app"]) {
					rules = append(rules, o.ID()+" admits "+peer.PodSelector.MatchLabels["app"])
				}
			}
		}
	}
	return rules
}

func TestNoOverlayLosesARuleOfAWorkloadThatItDeploysOrThatRuns(t *testing.T) {
	testmode.FewerChecks(t, 30)
	record := savedRecord(t, recordOf(verdictsOf(shopWeb, shopDB, 5432)))
	denials := savedRecord(t, recordOf(deniedAtServer(shopWeb, shopDB, 5432)))
	remove := []string{"unused", "--remove", "--replay", record, "--kubeconfig", clusterWithIdleWorker(t, "")}
	commands := [][]string{
		slices.Concat(remove, []string{"--root", "prod", "."}),
		slices.Concat(remove, []string{"prod"}),
		slices.Concat(remove, []string{"base"}),
		slices.Concat(remove, []string{"-n", "shop", "base/shop"}),
		{"suggest", record, "--output-dir", "base"},
		{"suggest", denials, "--denied", "--for", "shop/web", "--into", "prod"},
	}

	changes := map[string]int{}
	rapid.Check(t, func(rt *rapid.T) {
		files, environments := drawOverlays(rt)
		top := repositoryOf(t, files)
		before := map[string][]string{}
		for _, e := range environments {
			before[e.dir] = rulesOf(rt, top, e)
		}

		args := append([]string{"policy"}, rapid.SampledFrom(commands).Draw(rt, "command")...)
		args[len(args)-1] = filepath.Join(top, args[len(args)-1])
		code, _, errOut := runWeir(t, args...)
		require.Equal(rt, exitOK, code, errOut)
		if maps.Equal(files, filesIn(rt, top)) {
			return
		}

		changes[args[1]]++
		for _, e := range environments {
			require.Subset(rt, rulesOf(rt, top, e), before[e.dir], e.dir)
		}
	})

	require.Positive(t, changes["unused"], "the writer must not pass by keeping everything")
	require.Positive(t, changes["suggest"])
}
