package checks

import (
	"fmt"
	"strings"

	"github.com/weirnet/weir/cli/kubeclient"
)

// The ports of a server.
const (
	openPort    = 8080
	servicePort = 8081 // behind the Service, so that its flows differ from the direct ones
	deniedPort  = 8082
)

// probeObjects returns the YAML of all that a check creates in its namespace. The policy comes before the pods.
func probeObjects(nodes []string, agents map[string]kubeclient.Object, pullSecrets []string) string {
	var b strings.Builder
	fmt.Fprintf(&b, `{apiVersion: v1, kind: ServiceAccount, metadata: {name: check}, automountServiceAccountToken: false}
---
{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: servers},
  spec: {podSelector: {matchLabels: {role: server}}, ingress: [{from: [{podSelector: {matchLabels: {role: client}}}], ports: [{port: %d}, {port: %d}]}]}}
---
{apiVersion: v1, kind: Service, metadata: {name: servers}, spec: {ipFamilyPolicy: PreferDualStack, selector: {role: server}, ports: [{port: %[2]d}]}}
`, openPort, servicePort)
	var references []string
	for _, name := range pullSecrets {
		references = append(references, fmt.Sprintf("{name: %q}", name))
	}

	const end = "trap exit TERM; sleep 3600 & wait"
	scripts := map[string]string{"client": end, "server": fmt.Sprintf("for port in %d %d %d; do httpd -p $port -h /bin; done; %s", deniedPort, servicePort, openPort, end)}
	for i, node := range nodes {
		for _, role := range []string{"client", "server"} {
			fmt.Fprintf(&b, `---
{apiVersion: v1, kind: Pod, metadata: {name: %s-%d, labels: {role: %[1]s}},
  spec: {nodeName: %[3]q, serviceAccountName: check, restartPolicy: Never, terminationGracePeriodSeconds: 1, tolerations: [{operator: Exists}],
    securityContext: {runAsNonRoot: true, runAsUser: 65534, seccompProfile: {type: RuntimeDefault}},
    imagePullSecrets: [%s], containers: [{name: check, image: %q, imagePullPolicy: IfNotPresent, command: [sh, -ec, %q],
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}}]}}
`, role, i, node, strings.Join(references, ", "), agents[node].Spec.Containers[0].Image, scripts[role])
		}
	}
	return b.String()
}
