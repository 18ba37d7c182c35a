package cmd

import (
	"cmp"
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/amend"
	"github.com/weirnet/weir/offline/denials"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/policy/types"
)

var (
	primaryDB, replicaDB, webClient, apiClient = recordedEnds[0], recordedEnds[1], recordedEnds[2], recordedEnds[3]

	repairedCall = shopCall{webClient, primaryDB, 5432}
	nextCall     = shopCall{webClient, primaryDB, 9187}
)

func teamPolicy(name, selector, direction string) string {
	return policyText("NetworkPolicy", "shop", name, fmt.Sprintf("  podSelector: {matchLabels: {%s}}\n  policyTypes: [%s]\n", selector, direction))
}

// repairBeside plans the repair of a call, with the policies of a team that are not in the folder, and saves it.
func repairBeside(t *testing.T, dir, ofTeam string, denied shopCall, passed ...shopCall) (denials.Plan, []string) {
	r := repair{test: t, files: filesIn(t, dir), passed: passed, denied: denied}
	r.files["team.yaml"] = ofTeam

	request := r.request(t, gen.EventDrop)
	request.Policies.Pods = []simulate.SketchedPod{
		{Namespace: "shop", Name: "db-0", Labels: map[string]string{"app": "db", "role": "primary"}},
		{Namespace: "shop", Name: "db-1", Labels: map[string]string{"app": "db", "role": "replica"}},
		{Namespace: "shop", Name: "web", Labels: map[string]string{"app": "web", "team": "red"}},
	}
	plan, err := request.Plan()
	require.NoError(t, err)

	folder, err := amend.Open(dir, workspace.Renderer(workspace.Options{Namespace: workspace.Flag[string]{Value: "shop"}}))
	require.NoError(t, err)
	require.NoError(t, folder.Repair(plan, request.Policies))
	_, err = folder.Save(nil)
	require.NoError(t, err)
	return plan, folder.Notes
}

func TestARepairDeletesASupplementThatIsLeftOver(t *testing.T) {
	ofDB, ofWeb := teamPolicy("team", "app: db", "Ingress"), teamPolicy("team", "app: web", "Egress")
	ofWeir := policyText("CiliumNetworkPolicy", "shop", "suggested-db", "  endpointSelector: {matchLabels: {app: db}}\n  ingress: [{}]\n")
	ofOther := shopCall{apiClient, replicaDB, 80}

	for name, c := range map[string]struct {
		before, after string
		isLeftOver    bool
		opensOther    bool
	}{
		"the policy for egress is deleted":   {before: ofWeb, isLeftOver: true, opensOther: true},
		"the policy for ingress is deleted":  {before: ofDB, isLeftOver: true, opensOther: true},
		"it turns to the other direction":    {before: ofDB, after: teamPolicy("team", "app: db", "Egress"), isLeftOver: true, opensOther: true},
		"its selector is narrowed":           {before: ofDB, after: teamPolicy("team", "role: primary", "Ingress"), isLeftOver: true, opensOther: true},
		"another kind still needs its rules": {before: ofDB, after: ofWeir, isLeftOver: true},
		"it is renamed":                      {before: ofDB, after: teamPolicy("renamed", "app: db", "Ingress")},
		"it is split": {
			before: ofDB,
			after:  teamPolicy("a", "role: primary", "Ingress") + "---\n" + teamPolicy("b", "role: replica", "Ingress"),
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := repositoryOf(t, map[string]string{"empty.yaml": ""})
			plan, notes := repairBeside(t, dir, c.before, repairedCall, shopCall{replicaDB, apiClient, 80})
			require.Empty(t, plan.Leftovers)
			require.Len(t, notes, 1)
			require.Contains(t, notes[0], "only adds rules to the NetworkPolicy team; if you delete that, delete both")

			plan, _ = repairBeside(t, dir, c.after, nextCall, repairedCall, shopCall{replicaDB, apiClient, 80})
			require.Equal(t, c.isLeftOver, len(plan.Leftovers) == 1)

			files := filesIn(t, dir)
			files["team.yaml"] = c.after
			policies := policiesOfFiles(t, files)
			for _, call := range []shopCall{repairedCall, nextCall} {
				require.True(t, policies.allow(call) && policies.plain().allow(call), "%s\n%v", call, files)
			}
			for _, call := range []shopCall{ofOther, {webClient, replicaDB, 80}} {
				require.Equal(t, c.opensOther, policies.allow(call), "%s\n%v", call, files)
			}
			require.Equal(t, c.isLeftOver, policies.plain().allow(shopCall{webClient, replicaDB, 80}), files)
		})
	}
}

func TestEachDirectionGetsItsOwnSupplement(t *testing.T) {
	dir := repositoryOf(t, map[string]string{"empty.yaml": ""})
	repairBeside(t, dir, teamPolicy("team", "app: db", "Ingress, Egress"), shopCall{primaryDB, replicaDB, 5432})

	plan, _ := repairBeside(t, dir, teamPolicy("team", "app: db", "Ingress"), shopCall{primaryDB, apiClient, 80}, shopCall{primaryDB, replicaDB, 5432})
	require.Empty(t, plan.Additions)

	var out strings.Builder
	require.NoError(t, deniedResult{plan: plan}.describe(stream{Writer: &out}, stream{Writer: &out}))
	require.Regexp(t, `(?s)shop/suggested-db\S* .*is left over.* isolates the egress.*\nkubectl delete networkpolicy suggested-db\S* -n shop`, out.String())

	left := policiesOfFiles(t, filesIn(t, dir))
	require.Len(t, left, 1)
	require.False(t, left[0].IsolatesEgress)
}

// supplementOfDB lets web call the database.
const supplementOfDB = `apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: suggested-db, namespace: shop, annotations: {weir.dev/supplements: team}}
spec:
  podSelector: {matchLabels: {app: db}}
  ingress:
    - {from: [{podSelector: {matchLabels: {app: web}}}], ports: [{port: 5432}]}
`

func TestUnusedNamesALeftoverOnlyIfItKnowsTheCluster(t *testing.T) {
	dir := repositoryOf(t, map[string]string{"db.yaml": supplementOfDB})
	record := savedRecord(t, recordOf(verdictsOf(shopWeb, shopDB, 5432)))
	const warning = `warning: NetworkPolicy shop/suggested-db \(\S*db.yaml:1\) is left over.*kubectl delete networkpolicy suggested-db -n shop`

	_, _, errOut := runWeir(t, "policy", "unused", dir, "--replay", record, "--kubeconfig", clusterWithIdleWorker(t, ""))
	require.Regexp(t, warning, errOut)
	_, _, errOut = removeGoneFrom(t, dir, "")
	require.Regexp(t, warning, errOut)

	_, _, errOut = runWeir(t, "policy", "unused", dir, "--replay", record)
	require.NotContains(t, errOut, "left over")

	hidesPolicies := kubeconfigOf(t, func(w http.ResponseWriter, r *http.Request) {
		answer := map[string]string{
			"apis": `{"groups": [{"name": "networking.k8s.io", "versions": [{"groupVersion": "networking.k8s.io/v1", "version": "v1"}]}]}`,
			"v1":   `{"resources": [{"name": "networkpolicies"}]}`,
			"pods": `{"items": [{"metadata": {"name": "db-0", "namespace": "shop", "labels": {"app": "db"}}}]}`,
		}[path.Base(r.URL.Path)]
		if path.Base(r.URL.Path) == "networkpolicies" {
			w.WriteHeader(http.StatusForbidden)
		}
		_, _ = fmt.Fprint(w, cmp.Or(answer, "{}"))
	})
	_, _, errOut = runWeir(t, "policy", "unused", dir, "--replay", record, "--kubeconfig", hidesPolicies)
	require.Contains(t, errOut, "networkpolicies")
	require.NotContains(t, errOut, "left over")
}

func TestWithoutAClusterASupplementGrows(t *testing.T) {
	const pod = "{apiVersion: v1, kind: Pod, metadata: {name: db-0, namespace: shop, labels: {app: db}}, spec: {containers: [{name: a, image: a}]}}"
	dir := repositoryOf(t, map[string]string{"db.yaml": supplementOfDB, "pod.yaml": pod})
	r := repair{files: map[string]string{"db.yaml": supplementOfDB}, denied: nextCall}

	code, _, errOut := runWeir(t, "policy", "suggest", savedRecord(t, r.record(t, gen.EventDrop)), "--denied", "--for", "shop/deploy/web", "--into", dir)
	require.Equal(t, exitOK, code, errOut)
	require.Contains(t, filesIn(t, dir)["db.yaml"], supplementOfDB+"    # shop/web")
}

func TestASupplementIsNeverTheOwnPolicyOfAWorkload(t *testing.T) {
	record := savedRecord(t, recordOf(verdictsOf(shopWeb, shopDB, 5432)))
	for _, flags := range [][]string{nil, {"--replace"}} {
		dir := repositoryOf(t, map[string]string{"shop/db.yaml": supplementOfDB})
		code, _, errOut := runWeir(t, append([]string{"policy", "suggest", record, "--output-dir", dir}, flags...)...)
		require.Equal(t, exitOK, code, errOut)

		files := filesIn(t, dir)
		require.Equal(t, flags == nil, strings.Contains(files["shop/db.yaml"], supplementOfDB), files)

		own := slices.DeleteFunc(policiesOfFiles(t, files), (*types.Policy).IsSupplement)
		require.True(t, own.allow(repairedCall), files)
		require.False(t, own.allow(shopCall{apiClient, primaryDB, 5432}), files)
	}
}
