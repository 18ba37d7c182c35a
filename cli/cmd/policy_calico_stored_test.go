package cmd

import (
	"strings"
	"testing"
)

const (
	bannedSet  = "{apiVersion: projectcalico.org/v3, kind: GlobalNetworkSet, metadata: {name: a, labels: {role: banned}}, spec: {nets: [192.0.2.0/24]}}"
	denyBanned = "{apiVersion: projectcalico.org/v3, kind: GlobalNetworkPolicy, metadata: {name: ban}, " +
		`spec: {types: [Egress], egress: [{action: Deny, destination: {selector: "role == 'banned'"}}, {action: Allow}]}}`
	explainBanned = "explain -f . web 192.0.2.9 443"
)

func TestAStoredNetworkSetHasTheLabelsOfItsAnnotation(t *testing.T) {
	stored := func(annotation string) string {
		return strings.NewReplacer(
			"projectcalico.org/v3", "crd.projectcalico.org/v1",
			"{role: banned}", "{role: former}, annotations: {projectcalico.org/metadata: '"+annotation+"'}",
		).Replace(bannedSet)
	}

	inRepository(t, "all.yaml", webAndDB+denyBanned, "stored.yaml", stored(`{"labels": {"role": "banned"}}`))
	policySays(t, explainBanned, exitNo)

	write(t, "served.yaml", bannedSet)
	policySays(t, "validate .", exitOK)

	write(t, "stored.yaml", stored("{"))
	policySays(t, "validate stored.yaml", exitNo, "projectcalico.org/metadata cannot be read")
}

func TestAFileMayBeAListOfCalicosObjects(t *testing.T) {
	inRepository(t, "pods.yaml", webAndDB, "list.yaml", "- "+bannedSet+"\n- "+denyBanned)
	policySays(t, explainBanned, exitNo, "list.yaml:2")
	policySays(t, explainBanned+" --root .", exitNo, "list.yaml:2")

	write(t, "list.yaml", "- "+bannedSet+"\n- {apiVersion: v1, kind: Namespace, metadata: {name: a}}")
	policySays(t, "validate .", exitNo, "not a Kubernetes object")
}
