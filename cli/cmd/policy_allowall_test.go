package cmd

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func emergencySwitch(t *testing.T) string {
	text, err := os.ReadFile("../../install/allow-all.yaml")
	require.NoError(t, err)
	return string(text)
}

func TestTheEmergencySwitchHidesNoChange(t *testing.T) {
	const denyWeb = "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: deny}, " +
		"spec: {endpointSelector: {matchLabels: {app: db}}, ingressDeny: [{fromEndpoints: [{matchLabels: {app: web}}]}]}}"
	allowAll := emergencySwitch(t)
	record := savedRecord(t, recordOf(verdictsOf(sceneApp("default/web"), sceneApp("default/db"), 5432)))
	closed := webAndDB + dbPolicy("ingress: []")

	inChange(t, tree{"all.yaml": webAndDB + dbPolicy(ingressFromWeb), "switch.yaml": allowAll}, tree{"all.yaml": closed})
	policySays(t, "diff base head --replay "+record, exitNo, "default/web -> default/db 5432/TCP: allow becomes deny")
	policySays(t, "ci base head --replay "+record, exitNo, "allow becomes deny")
	policySays(t, "diff base head", exitNo, "allow becomes deny")
	policySays(t, "ci head base --fail-on-diff opens", exitNo, "deny becomes allow")

	// What opens only while it is on, and the switch itself, are changes too.
	inChange(t, tree{"all.yaml": closed + denyWeb, "switch.yaml": allowAll}, tree{"all.yaml": closed})
	policySays(t, "ci base head --fail-on-diff opens", exitNo, "deny becomes allow")

	inChange(t, tree{"all.yaml": closed}, tree{"switch.yaml": allowAll})
	policySays(t, "ci base head --fail-on-diff opens", exitNo, "deny becomes allow")

	inChange(t, tree{"all.yaml": closed, "switch.yaml": allowAll}, tree{"switch.yaml": strings.Replace(allowAll, "fromEntities: [all]", "fromEntities: [world]", 1)})
	policySays(t, "diff base head --replay "+record, exitNo, "allow becomes deny")
}

func TestTheEmergencySwitchOfAPeerHidesNoFinding(t *testing.T) {
	global := webAndDB + dbService(globalService)
	inRepository(t, "own/all.yaml", global, "west/all.yaml", global+dbPolicy(ingressFromWeb), "west/switch.yaml", emergencySwitch(t))
	policySays(t, "lint own --peer west=west", exitNo, "WL306")
}
