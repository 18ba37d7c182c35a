package cmd

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func deploymentOf(name, app string) string {
	return fmt.Sprintf("---\n{apiVersion: apps/v1, kind: Deployment, metadata: {name: %s}, spec: {template: {metadata: {labels: {app: %s}}}}}\n", name, app)
}

// admitting isolates all pods, lets them send to each other, and admits the peers.
func admitting(peers ...string) string {
	var rules []string
	for _, p := range peers {
		rules = append(rules, "{from: ["+p+"]}")
	}
	return "---\n{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: p}, spec: {podSelector: {}, " +
		"egress: [{to: [{podSelector: {}}]}], ingress: [" + strings.Join(rules, ", ") + "]}}\n"
}

func TestCISeesChangesBeyondThePodsOfBothSides(t *testing.T) {
	const (
		fromWeb   = "{podSelector: {matchLabels: {app: web}}}"
		fromOps   = "{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ops}}}"
		unmatched = "changes for pods that are not in the input"
	)
	web, db := deploymentOf("web", "web"), deploymentOf("db", "db")
	for name, c := range map[string]struct{ old, now, want, result string }{
		"between replicas":         {web + admitting(), web + admitting(fromWeb), "default/web -> default/web all ports: deny becomes allow", ciFailed},
		"renamed":                  {web + db + admitting(fromWeb), deploymentOf("www", "web") + db + admitting(fromWeb), "2 changes: 2 added or removed", ciPassed},
		"renamed and opened":       {web + db + admitting(), deploymentOf("www", "web") + db + admitting(fromWeb), "default/www -> default/db.*: deny becomes allow", ciFailed},
		"new and admitted":         {db + admitting(fromWeb), web + db + admitting(fromWeb), "default/web -> default/db.*: no pod becomes allow", ciFailed},
		"new and not admitted":     {db + admitting(), web + db + admitting(), "1 change: 1 added or removed", ciPassed},
		"no pods at all":           {admitting(), admitting("{ipBlock: {cidr: 0.0.0.0/0}}"), unmatched, ciFailed},
		"a missing peer is added":  {db + admitting(), db + admitting(fromOps), unmatched, ciFailed},
		"a missing peer is closed": {db + admitting(fromOps), db + admitting(), unmatched, ciPassed},
		"to all namespaces":        {db + admitting("{podSelector: {}}"), db + admitting("{namespaceSelector: {}}"), unmatched, ciFailed},
		"only written differently": {admitting(fromWeb, fromOps), admitting(fromOps + ", " + fromWeb), "nothing differs", ciPassed},
	} {
		t.Run(name, func(t *testing.T) {
			inFolderOf(t, map[string]string{"old.yaml": c.old, "new.yaml": c.now})
			out, _ := pipeInto(t, os.DevNull, "policy ci old.yaml new.yaml --fail-on-diff opens")
			require.Regexp(t, c.want, out)
			require.Regexp(t, "\ndiff +"+c.result, out)
		})
	}
}

func TestNoPolicyIsSkippedInSilence(t *testing.T) {
	const rest = "metadata: {name: p}\nspec: {podSelector: {}}\n"
	for name, c := range map[string]struct{ file, text, want string }{
		"a file named like the lab's": {"team/outside.yaml", admitting(), "1 policy"},
		"items of a harmless kind":    {"a.yaml", "apiVersion: v1\nkind: ConfigMap\nitems:\n- " + admitting()[4:], "a.yaml:4: items: "},
		"a kind from a late merge":    {"a.yaml", "apiVersion: networking.k8s.io/v1\nkind: IngressClass\n<<: {kind: NetworkPolicy}\n" + rest, "a.yaml:2: kind: also comes from the merge key"},
		"a kind with an alias as key": {"a.yaml", "apiVersion: networking.k8s.io/v1\n&k kind: IngressClass\n*k : NetworkPolicy\n" + rest, "a.yaml:3: kind: is given twice"},
		"items twice":                 {"a.yaml", "apiVersion: v1\nkind: List\nitems: []\nitems:\n- " + admitting()[4:], "a.yaml:4: items: is given twice"},
	} {
		t.Run(name, func(t *testing.T) {
			inFolderOf(t, map[string]string{c.file: c.text, "web.yaml": deploymentOf("web", "web")})
			out, _ := pipeInto(t, os.DevNull, "policy validate .")
			require.Contains(t, out, c.want)
		})
	}
}

func TestADumpOfANewerClusterIsReadButForItsPolicies(t *testing.T) {
	for object, want := range map[string]int{
		"v1, kind: Pod, metadata: {name: a, resourceVersion: '7'}, spec: {invented: 1}, status: {invented: 1}":      exitOK,
		"v1, kind: Service, metadata: {name: a, resourceVersion: '7'}, spec: {ports: [{port: 80, invented: 1}]}":    exitOK,
		"v1, kind: Pod, metadata: {name: a, resourceVersion: '7'}, spec: {hostnetwork: true}":                       exitNo,
		"v1, kind: Pod, metadata: {name: a}, spec: {invented: 1}":                                                   exitNo,
		"networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: a, resourceVersion: '7'}, spec: {invented: 1}": exitNo,
	} {
		inFolderOf(t, map[string]string{"a.yaml": "{apiVersion: " + object + "}"})
		out, code := pipeInto(t, "a.yaml", "policy validate -")
		require.Equal(t, want, code, "%s: %s", object, out)
	}
}

func TestTableAndExplainAgreeOnTheReplicasOfAWorkload(t *testing.T) {
	inFolderOf(t, map[string]string{"a.yaml": deploymentOf("web", "web") + admitting()})
	out, _ := pipeInto(t, "a.yaml", "policy table - --to web -o csv")
	require.Contains(t, out, "\ndefault/web,I,")
	out, code := pipeInto(t, "a.yaml", "policy explain -f - web web 80")
	require.Equal(t, exitNo, code, out)
}
