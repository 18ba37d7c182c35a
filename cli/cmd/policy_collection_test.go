package cmd

import (
	"strings"
	"testing"
)

// besideGuard returns a chart without policies, beside the chosen chart, which has one.
func besideGuard(policy string) tree {
	return shopChart.with("chart/templates/policy.yaml", "").
		with(".weir.yaml", "{root: [guard], new-only: true}").
		with("guard/Chart.yaml", strings.Replace(chartFile, "shop", "guard", 1)).
		with("guard/templates/pods.yaml", appNamed("api")).
		with("guard/templates/policy.yaml", policy)
}

func under(condition, text string) string {
	return "{{ if " + condition + " }}\n" + text + "\n{{ end }}\n"
}

func TestAPodThatEvadesThePoliciesOfAnotherChartIsNotJudged(t *testing.T) {
	const (
		file = "chart/templates/agent.yaml"
		pod  = "apiVersion: v1\nkind: Pod\nmetadata:\n  name: agent\nspec:\n  containers: []\n"
	)
	guarded := besideGuard(dbPolicy(ingressFromWeb))
	evading := map[string]string{
		"hostNetwork": pod + "  hostNetwork: true",
		"network":     strings.Replace(pod, "spec:", "  annotations:\n    k8s.v1.cni.cncf.io/networks: lan\nspec:", 1),
	}

	for name, condition := range map[string]string{"switched off": ".Values.agent", "rendered": ".Values.client"} {
		t.Run(name, func(t *testing.T) {
			for says, edited := range evading {
				inChange(t, guarded.with(file, under(condition, pod)), tree{file: under(condition, edited)})
				policySays(t, gateOnOpens, exitNo, "not judged", says)
				policySays(t, "ci head base --fail-on-diff opens", exitOK)

				inChange(t, besideGuard("").with(file, under(condition, pod)), tree{file: under(condition, edited)})
				policySays(t, gateOnOpens, exitOK)
			}

			byValue := under(condition, pod+"  hostNetwork: {{ .Values.host }}")
			inChange(t, guarded.with(file, byValue), tree{"chart/values.yaml": "{client: web, host: true}"})
			policySays(t, gateOnOpens, exitNo, "not judged", "hostNetwork")

			inChange(t, guarded.with(file, under(condition, pod)), tree{file: under(condition, pod+"  hostNetwork: false")})
			policySays(t, gateOnOpens, exitOK, onlyUnread)
		})
	}
}

func TestANewPolicyOpensWhatCalicoDeniesInAnotherChart(t *testing.T) {
	for spec, code := range map[string]int{
		"selector: all()":          exitNo,
		"types: [Ingress, Egress]": exitNo,
		"selector: projectcalico.org/namespace != 'kube-system'": exitNo,

		"selector: app == 'api'":     exitOK,
		"types: [Egress]":            exitOK,
		"egress: [{action: Deny}]":   exitOK,
		"ingress: [{action: Allow}]": exitOK,
	} {
		t.Run(spec, func(t *testing.T) {
			deny := "apiVersion: projectcalico.org/v3\nkind: GlobalNetworkPolicy\nmetadata: {name: deny}\nspec:\n  " + spec
			inChange(t, besideGuard(under(".Values.strict", deny)), shopChart)
			policySays(t, gateOnOpens, code)
		})
	}
}

func TestAChangedRuleHidesNoChangedCondition(t *testing.T) {
	const file = "chart/templates/policy.yaml"
	narrower := dbPolicy(clientRule + "\n    ports: [{port: 5432}]")
	inChange(t, shopChart, tree{file: under("not .Values.open", narrower)})
	policySays(t, gateOnOpens, exitNo, "rendered with open=true", "is no longer isolated")

	// The verdicts show a condition that takes another branch, and other values show the reverse.
	inChange(t, shopChart.with(file, withBranch(".Values.client")), tree{file: withBranch(".Values.open")})
	exactly(t, gateOnOpens+" --new-only", exitNo, "allow becomes deny", `rendered with client="", open=true`)
	policySays(t, gateOnOpens+" --new-only --set open=false", exitOK, "allow becomes deny")
}
