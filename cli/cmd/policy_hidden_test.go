package cmd

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/testmode"
)

// randomObjects draws from few labels, so that selectors overlap.
type randomObjects struct{ *rand.Rand }

func (r randomObjects) oneOf(texts ...string) string { return texts[r.IntN(len(texts))] }

func (r randomObjects) selector() string {
	return r.oneOf("{}", "{matchLabels: {app: a}}", "{matchLabels: {app: b}}", "{matchLabels: {tier: u}}", "{matchLabels: {app: a, tier: v}}",
		"{matchExpressions: [{key: tier, operator: NotIn, values: [u]}]}")
}

func (r randomObjects) pod(i int) string {
	return fmt.Sprintf("{apiVersion: v1, kind: Pod, metadata: {name: p%d, namespace: %s, labels: {app: %s, tier: %s}}, spec: {containers: [{name: c, ports: [{name: http, containerPort: 80}]}]}}\n---\n",
		i, r.oneOf("one", "one", "two"), r.oneOf("a", "b", "c"), r.oneOf("u", "v"))
}

func (r randomObjects) policy(i int) string {
	head := fmt.Sprintf("metadata: {name: n%d, namespace: %s}", i, r.oneOf("one", "one", "two"))
	if r.IntN(6) == 0 {
		return fmt.Sprintf("{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, %s, spec: {endpointSelector: %s, ingressDeny: [{fromEndpoints: [%s]}]}}\n---\n", head, r.selector(), r.selector())
	}
	return fmt.Sprintf("{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, %s, spec: {podSelector: %s, %s: [{%spodSelector: %s}]%s}]}}\n---\n", head, r.selector(),
		r.oneOf("ingress: [{from", "policyTypes: [Egress], egress: [{to"), r.oneOf("", "namespaceSelector: {}, "), r.selector(), r.oneOf("", ", ports: [{port: 80}]", ", ports: [{port: http}]"))
}

// openings returns the newly allowed connections from base to head, and whether a change is uncertain and may allow more.
func openings(t *testing.T) (opened []string, uncertain bool) {
	var d struct {
		Verdicts []struct {
			Risk, Ports string
			From, To    []string
		}
		Uncertain []struct{ MayOpen bool }
	}
	_, out, errOut := runWeir(t, "policy", "diff", "base", "head", "--skip-remote", "-o", "json")
	require.NoError(t, json.Unmarshal([]byte(out), &d), errOut)
	for _, v := range d.Verdicts {
		for _, from := range v.From {
			for _, to := range v.To {
				if v.Risk != "closed" {
					opened = append(opened, from+" "+to+" "+v.Ports)
				}
			}
		}
	}
	return opened, slices.Contains(d.Uncertain, struct{ MayOpen bool }{true})
}

func TestWhatTheFullClusterOpensAPartialOneReportsOrCallsUncertain(t *testing.T) {
	const denyAll = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny, namespace: one}, spec: {podSelector: {}, policyTypes: [Ingress, Egress]}}\n---\n"
	t.Chdir(t.TempDir())
	var opening, onlyUncertain, certain int
	seeds := testmode.Size(60, 200)
	for seed := range uint64(seeds) {
		r := randomObjects{rand.New(rand.NewPCG(seed, 0))}
		full, partial, policies := "", remoteRelease, r.oneOf("", denyAll, denyAll)
		for i := range 6 {
			pod := r.pod(i)
			full, policies = full+pod, policies+r.policy(i)
			partial += r.oneOf(pod, strings.ReplaceAll(remoteRelease, "shop", fmt.Sprint("p", i)))
		}
		old, now := r.oneOf("", r.policy(9)), r.oneOf("", r.policy(9), r.policy(9))
		compare := func(pods string) ([]string, bool) {
			write(t, "base/a.yaml", pods+policies+old)
			write(t, "head/a.yaml", pods+policies+now)
			return openings(t)
		}
		want, _ := compare(full)
		got, uncertain := compare(partial)
		if !uncertain && old != now {
			require.Subset(t, got, want, "seed %d", seed)
			certain++
		}
		if len(want) > 0 {
			if opening++; len(got) == 0 {
				onlyUncertain++
			}
		}
	}
	t.Logf("%d changes open, %d of them without a verdict in the partial cluster; %d changes leave no doubt", opening, onlyUncertain, certain)
	require.Positive(t, onlyUncertain)
	require.Greater(t, certain, seeds/10, "not every change is called uncertain")
}
