package cmd

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/offline/ci"
)

func TestNoOpeningOutsideTheKnownKindsPassesAsNothingDiffers(t *testing.T) {
	for name, c := range map[string]struct {
		code int
		says string
	}{
		"namespace-label":    {exitNo, "the namespace guest now has the labels for this rule: allow of ingress from namespace label db-access=true on all ports"},
		"rollout":            {exitNo, "shop/batch -> shop/db 5432/TCP: deny becomes allow"},
		"openshift-template": {exitNo, "t.yaml:1: error [not-judged]: not judged: Template shop has changed, and another program makes policies from it"},
		"remote-label":       {exitNo, "HelmRelease reports is remote, and changes the label db-client, which policies select"},
		"istio":              {exitOK, "AuthorizationPolicy web has changed, and the rules of a service mesh are not judged"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(filepath.Join("testdata", "gate", name))
			require.NotContains(t, policySays(t, "ci base head", c.code, c.says), "nothing differs")
			policySays(t, "ci base head --fail-on-diff any", c.code)
			policySays(t, "ci base head --fail-on-diff never", exitOK, strings.Replace(c.says, "error", "warning", 1))
			policySays(t, "ci head head", exitOK, "nothing differs")
		})
	}
}

func TestEveryReportNamesAChangeThatIsNotJudged(t *testing.T) {
	const says = "not judged: Template shop has changed"
	out := t.TempDir()
	t.Chdir(filepath.Join("testdata", "gate", "openshift-template"))

	policySays(t, "ci base head --junit "+out+"/junit --sarif "+out+"/sarif --markdown "+out+"/markdown", exitNo, "1 change not judged")
	for _, name := range []string{"junit", "sarif", "markdown"} {
		text, err := os.ReadFile(filepath.Join(out, name))
		require.NoError(t, err)
		require.Contains(t, string(text), says, name)
	}
	policySays(t, "ci base head -o json", exitNo, says, ci.NotJudgedRule)

	for _, command := range []string{"diff base head", "diff base head -o markdown", "diff base/t.yaml head/t.yaml"} {
		policySays(t, command, exitOK, says, "no verdict differs in what was read; 1 change not judged")
	}
	var answer struct{ NotJudged []ci.Remark }
	_, text, _ := runWeir(t, "policy", "diff", "base", "head", "-o", "json")
	require.NoError(t, json.Unmarshal([]byte(text), &answer))
	require.Len(t, answer.NotJudged, 1)
	require.Equal(t, filepath.Join("head", "t.yaml"), answer.NotJudged[0].File)

	policySays(t, "ci base head --skip-kind Template", exitOK, "Template shop has changed, but its kind is skipped")
}

// guardedDB admits the pods with the label client=db, those of the account backup, and all pods of the namespace ops.
var guardedDB = tree{
	".weir.yaml": "{new-only: true, skip-remote: true, fail-on-diff: opens}",
	"pods.yaml":  webAndDB,
	"policy.yaml": dbPolicy("ingress: [{from: [{podSelector: {matchLabels: {client: db}}}, {podSelector: {matchLabels: {app: web}}}, "+
		"{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ops}}}, {namespaceSelector: {matchLabels: {trusted: 'yes'}}}]}]") +
		webPolicy("ingress: [{fromEndpoints: [{matchLabels: {io.cilium.k8s.policy.serviceaccount: backup}}]}]"),
}

func customResource(kind, rest string) string {
	return "{apiVersion: example.com/v1, kind: " + kind + ", metadata: {name: a}, " + rest + "}\n"
}

func TestAChangeIsNotJudgedOnlyIfItTouchesWhatPoliciesSelect(t *testing.T) {
	releaseIn := func(namespace string) string {
		return strings.Replace(remoteRelease, "{name: shop}", "{name: shop, namespace: "+namespace+"}", 1)
	}
	patched := func(patch string) string {
		return strings.Replace(remoteRelease, "spec: {", "spec: {postRenderers: [{kustomize: {patches: [{patch: '"+patch+"'}]}}], ", 1)
	}
	argoTo := func(namespace, version string) string {
		return "{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: a}, spec: {destination: {namespace: " + namespace +
			"}, source: {chart: a, targetRevision: " + version + "}}}"
	}
	kyverno := func(match, label string) string {
		return "{apiVersion: kyverno.io/v1, kind: ClusterPolicy, metadata: {name: a, annotations: {note: " + label + "}}, spec: {rules: [{name: a, " +
			"match: {resources: {names: [" + match + "]}}, mutate: {patchStrategicMerge: {metadata: {labels: {+(client): db}}}}}]}}"
	}
	configMap := func(data string) string {
		return "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}, data: {" + data + "}}"
	}
	terraform := func(labels string) string {
		return "resource \"kubernetes_namespace\" \"a\" {\n  metadata {\n    labels = {\n      " + labels + "\n    }\n  }\n}\n"
	}
	annotated := func(annotations string) string {
		return "{apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {template: {metadata: {annotations: {" + annotations + "}}}}}"
	}
	cluster := func(spec string) string { return customResource("Cluster", "spec: {"+spec+"}") }
	firewall := func(rules string) string { return customResource("Firewall", "spec: {egress: ["+rules+"]}") }

	for name, c := range map[string]struct{ file, base, touching, harmless, says string }{
		"labels of a release": {
			base: releaseWith("image: v1"), touching: releaseWith("web: {extraLabels: {client: db}}"),
			harmless: releaseWith("image: v2, labels: {client: cache}, service: {labels: {client: db}}, selector: {matchLabels: {client: db}}"),
			says:     "changes the label client",
		},
		"labels in a list": {
			base: remoteRelease, touching: releaseWith("labels: [{name: client, value: db}]"),
			harmless: releaseWith("labels: [{name: client, value: a}, {name: b, value: db}]"), says: "changes the label client",
		},
		"a label that is lost": {
			base: releaseWith("labels: {app: db}"), touching: remoteRelease, harmless: configMap(""), says: "changes the label app",
		},
		"a label from a variable": {
			base: remoteRelease, touching: releaseWith("labels: {client: '${C}'}"), harmless: releaseWith("labels: {team: '${C}'}"), says: "the label client",
		},
		"a label in a JSON patch": {
			base:     remoteRelease,
			touching: patched("[{op: add, path: /spec/template/metadata/labels/client, value: db}]"),
			harmless: patched("[{op: add, path: /spec/template/metadata/labels/team, value: db}]"),
			says:     "the label client",
		},
		"a label in a merge patch": {
			base:     patched("{metadata: {labels: {app: web}}, image: v1}"),
			touching: patched("{metadata: {labels: {app: web, client: db}}, image: v1}"),
			harmless: patched("{metadata: {labels: {app: web}}, image: v2}"),
			says:     "the label client",
		},
		"the name of a release": {
			base: remoteRelease, touching: releaseWith("nameOverride: web"), harmless: releaseWith("nameOverride: wiki"), says: "the name web",
		},
		"a service account": {
			base: remoteRelease, touching: releaseWith("serviceAccount: {name: backup}"), harmless: releaseWith("serviceAccount: {name: a}"),
			says: "the service account backup",
		},
		"the node's network": {
			base: remoteRelease, touching: releaseWith("hostNetwork: true"), harmless: releaseWith("hostNetwork: false"), says: "hostNetwork",
		},
		"a further network of a release": {
			base: remoteRelease, touching: releaseWith("podAnnotations: {k8s.v1.cni.cncf.io/networks: lan}"),
			harmless: releaseWith("podAnnotations: {note: lan}"), says: "changes a network of Multus, which no policy covers",
		},
		"a further network for an operator": {
			base:     cluster("instances: 1"),
			touching: cluster("instances: 1, inheritedMetadata: {annotations: {k8s.v1.cni.cncf.io/networks: lan}}"),
			harmless: cluster("instances: 1, inheritedMetadata: {annotations: {note: lan}}"),
			says:     "Cluster a changes a network of Multus",
		},
		"a further network of a Deployment": {
			base: annotated("note: 1"), touching: annotated("k8s.v1.cni.cncf.io/networks: lan"), harmless: annotated("note: 2"),
			says: `default/a asks for a network of Multus, which no policy covers (k8s.v1.cni.cncf.io/networks: "lan")`,
		},
		"another main network of a Pod": {
			base:     "{apiVersion: v1, kind: Pod, metadata: {name: a, annotations: {v1.multus-cni.io/default-network: weir}}, spec: {containers: []}}",
			touching: "{apiVersion: v1, kind: Pod, metadata: {name: a, annotations: {v1.multus-cni.io/default-network: lan}}, spec: {containers: []}}",
			harmless: "{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: []}}",
			says:     "default/a asks for a network of Multus",
		},
		"enforcement": {
			base: remoteRelease, touching: releaseWith("policyEnforcementMode: never"), harmless: releaseWith("image: {pullPolicy: Always}"),
			says: "whether policies are enforced",
		},
		"a new release in an admitted namespace": {
			base: configMap(""), touching: releaseIn("ops"), harmless: releaseIn("wiki"), says: "is new in the namespace ops",
		},
		"a release leaves its policies": {
			base: releaseIn("default"), touching: releaseIn("wiki"), harmless: strings.Replace(releaseIn("default"), "spec: {", "spec: {interval: 1h, ", 1),
			says: `moves from the namespace "default" to "wiki"`,
		},
		"an Application moves": {
			base: argoTo("wiki", "1.0.0"), touching: argoTo("ops", "1.0.0"), harmless: argoTo("docs", "2.0.0"), says: `to "ops"`,
		},
		"a file of values": {
			file: "values/a.yaml", base: "tag: 1", touching: "defaultPodOptions: {labels: {client: db}}", harmless: "tag: 2",
			says: "the file is not rendered, and changes the label client",
		},
		"Terraform": {
			file: "ns.tf", base: terraform(`team = "a"`), touching: terraform(`"trusted" = "yes"`), harmless: terraform(`team = "b"`), says: "the label trusted",
		},
		"labels for an operator": {
			base: cluster("instances: 1"), touching: cluster("inheritedMetadata: {labels: {client: db}}"), harmless: cluster("instances: 3, storage: 1Gi"),
			says: "Cluster a changes the label client",
		},
		"labels of an object with pods": {
			base:     cluster("instances: 1"),
			touching: strings.Replace(cluster("instances: 1"), "name: a", "name: a, labels: {client: db}", 1),
			harmless: customResource("Route, status: {labels: {client: db}}", "spec: {host: a}"),
			says:     "the label client",
		},
		"beside a pod template": {
			base:     customResource("Rollout", "spec: {template: {spec: {containers: [{image: v1}]}}}"),
			touching: customResource("Rollout", "spec: {template: {spec: {containers: [{image: v1}]}}, canaryMetadata: {labels: {client: db}}}"),
			harmless: customResource("Rollout", "spec: {template: {spec: {containers: [{image: v2}]}}, replicas: 2}"),
			says:     "Rollout a changes the label client",
		},
		"the order of foreign rules": {
			base: firewall("{type: Deny}, {type: Allow}"), touching: firewall("{type: Allow}, {type: Deny}"),
			harmless: "# a comment\n" + firewall("{type: Deny}, {type: Allow}"), says: "its rules are not read",
		},
		"foreign rules are deleted": {
			base: firewall("{type: Deny}"), touching: configMap(""), harmless: configMap("") + "\n---\n" + firewall("{type: Deny}"), says: "Firewall a is removed",
		},
		"a rule of admission": {
			base: kyverno("web", "a"), touching: kyverno("'*'", "a"), harmless: kyverno("web", "b"), says: "gives other objects the label client",
		},
		"a policy among values": {
			base:     configMap(`a: "tag: 1\nextra:\n- spec: {}\n  kind: NetworkPolicy"`),
			touching: configMap(`a: "tag: 1\nextra:\n- spec: {ingress: [{}]}\n  kind: NetworkPolicy"`),
			harmless: configMap(`a: "tag: 2\nextra:\n- spec: {}\n  kind: NetworkPolicy"`),
			says:     "it holds a policy",
		},
		"a policy in a ConfigMap": {
			base: configMap(""), touching: configMap(`a: "kind: NetworkPolicy\nspec: {}"`), harmless: configMap(`networkPolicy: "labels: {client: db}"`),
			says: "it holds a policy",
		},
	} {
		for _, layout := range []string{"plain", "repository"} {
			t.Run(name+", "+layout, func(t *testing.T) {
				base, file := guardedDB, "a.yaml"
				if c.file != "" {
					file = c.file
					base = base.with("r.yaml", remoteRelease).with("kustomization.yaml", "resources: [pods.yaml, policy.yaml, r.yaml]")
				} else if layout == "repository" {
					base = base.with("kustomization.yaml", "resources: [pods.yaml, policy.yaml, a.yaml]")
				}

				inChange(t, base.with(file, c.base), tree{file: c.touching})
				policySays(t, "ci base head", exitNo, c.says, "1 change not judged")
				policySays(t, "ci base head --fail-on-diff never", exitOK, c.says)

				write(t, "head/"+file, c.harmless)
				require.NotContains(t, policySays(t, "ci base head", exitOK), "not judged")
			})
		}
	}
}

func TestNothingDiffersOnlyForASortThatCannotAlterAVerdict(t *testing.T) {
	secret := func(value string) string {
		return "---\n{apiVersion: v1, kind: Secret, metadata: {name: a, labels: {app: " + value + "}}, stringData: {a: " + value + "}}\n"
	}
	inChange(t, guardedDB.with("a.yaml", customResource("Cluster", "spec: {image: v1}")+secret("a")),
		tree{"a.yaml": customResource("Cluster", "spec: {image: v2, resources: {limits: {cpu: 1}}}") + secret("web")})
	policySays(t, "ci base head --fail-on-diff any", exitOK, "nothing differs")

	write(t, "head/a.yaml", customResource("Cluster", "spec: {image: v1, public: true}"))
	policySays(t, "ci base head --fail-on-diff any", exitOK, "Cluster a has changed, and its kind is not known", "1 change not compared")
}

func TestAChangeOfEncryptedValuesIsNamed(t *testing.T) {
	release := strings.Replace(remoteRelease, "spec: {", "spec: {valuesFrom: [{kind: Secret, name: a}], ", 1)
	const secret = "{apiVersion: v1, kind: Secret, metadata: {name: a}, stringData: {values.yaml: 'ENC[1]'}}"
	inChange(t, guardedDB.with("r.yaml", release).with("s.yaml", secret), tree{"s.yaml": strings.Replace(secret, "[1]", "[2]", 1)})
	policySays(t, "ci base head", exitOK, "HelmRelease shop has changed", "1 change not compared")
}

func TestAGateThatStopsStillShowsWhatItHasFound(t *testing.T) {
	edits := tree{"r.yaml": releaseWith("networkPolicy: false"), "pods.yaml": webAndDB + strings.Replace(appNamed("batch"), "app:", "client: db, app:", 1)}
	inChange(t, guardedDB.with("r.yaml", remoteRelease), edits)
	for format, verdict := range map[string]string{"": "no pod becomes allow", "--markdown -": "allowed (new pod)", "--junit -": "no pod becomes allow"} {
		policySays(t, "ci base head "+format, exitFailed, "could not compare everything", verdict, "is remote, and changes values.networkPolicy")
	}
}

func TestAPolicyThatCannotBeReadIsNamedWhenItOrItsLabelsChange(t *testing.T) {
	const antrea = "{apiVersion: crd.antrea.io/v1beta1, kind: ClusterNetworkPolicy, metadata: {name: a}, " +
		"spec: {appliedTo: [{podSelector: {matchLabels: {zone: closed}}}], ingress: [{action: Drop}]}}\n"
	const group = "{apiVersion: crd.antrea.io/v1beta1, kind: ClusterGroup, metadata: {name: g}, spec: {ipBlocks: [{cidr: 10.0.0.0/24}]}}\n"
	base := guardedDB.with("a.yaml", antrea).with("g.yaml", group)

	inChange(t, base, nil)
	require.NoError(t, os.Remove("head/a.yaml"))
	policySays(t, "ci base head", exitNo, "ClusterNetworkPolicy a is removed, and its rules are not read")
	policySays(t, "ci base head --skip-kind ClusterNetworkPolicy", exitOK, "its kind is skipped")

	inChange(t, base, tree{"g.yaml": strings.Replace(group, "10.0.0.0/24", "0.0.0.0/0", 1)})
	policySays(t, "ci base head", exitNo, "ClusterGroup g has changed")

	inChange(t, base, tree{"pods.yaml": strings.Replace(webAndDB, "labels: {", "labels: {zone: closed, ", 1)})
	policySays(t, "ci head base", exitNo, "names the label zone, which changes for default/web")
	write(t, "head/pods.yaml", strings.Replace(webAndDB, "labels: {", "labels: {zone: east, ", 1))
	policySays(t, "ci head base", exitOK, "nothing differs")
}

func TestARepairOfAPolicyPassesAStrictGate(t *testing.T) {
	wrong := dbPolicy("ingress: [{port: [{port: 5432}]}]")
	inChange(t, guardedDB.with("policy.yaml", wrong), tree{"policy.yaml": dbPolicy(ingressFromWeb)})
	policySays(t, "ci base head", exitOK, "NetworkPolicy db could not be read before the change")
}

func TestLabelsInFilesWithoutVerdictsAreNamed(t *testing.T) {
	const namespace = "{apiVersion: v1, kind: Namespace, metadata: {name: guest, labels: {team: a}}}"
	trusted := strings.Replace(namespace, "team: a", "trusted: 'yes'", 1)
	base := tree{
		".weir.yaml":             "{new-only: true, fail-on-diff: opens, root: [app]}",
		"app/kustomization.yaml": "resources: [all.yaml]",
		"app/all.yaml":           guardedDB["pods.yaml"] + guardedDB["policy.yaml"],
		"ns/kustomization.yaml":  "resources: [ns.yaml]",
		"ns/ns.yaml":             namespace,
	}
	inChange(t, base, tree{"ns/ns.yaml": trusted})
	policySays(t, "ci base head", exitOK, "changed, but not read: head/ns/ns.yaml")

	base = base.with(".weir.yaml", "{new-only: true, fail-on-diff: opens}").with("ns/kustomization.yaml", "resources: [ns.yaml, missing.yaml]")
	inChange(t, base, tree{"ns/ns.yaml": trusted})
	policySays(t, "ci base head", exitNo, "a part that cannot be read, and changes the label trusted")
}

func TestWhatAKustomizationDoesToRemotePodsIsNotJudged(t *testing.T) {
	const remote = "resources: [pods.yaml, policy.yaml, 'https://example.com/wiki.yaml']\npatches: [{path: merge.yaml}, {path: json.yaml, target: {name: wiki}}]\n"
	merge := func(labels string) string {
		return "{apiVersion: apps/v1, kind: Deployment, metadata: {name: wiki}, spec: {template: {metadata: {labels: {" + labels + "}}}}}"
	}
	operation := func(key string) string {
		return "- {op: add, path: /spec/template/metadata/labels/" + key + ", value: db}"
	}
	base := guardedDB.with("kustomization.yaml", remote).with("merge.yaml", merge("team: a")).with("json.yaml", operation("team"))

	for _, c := range []struct{ file, touching, harmless string }{
		{"kustomization.yaml", remote + "labels: [{pairs: {client: db}}]", remote + "images: [{name: wiki, newTag: v2}]"},
		{"merge.yaml", merge("client: db"), merge("team: b")},
		{"json.yaml", operation("client"), operation("owner")},
	} {
		inChange(t, base, tree{c.file: c.touching})
		policySays(t, "ci base head", exitNo, c.file+": error [not-judged]: not judged: the file applies to remote objects, and changes the label client")
		write(t, "head/"+c.file, c.harmless)
		policySays(t, "ci base head", exitOK)
	}

	const chart = "helmCharts: [{name: wiki, repo: 'https://example.com'}]\nnamespace: "
	inChange(t, guardedDB.with("wiki/kustomization.yaml", chart+"wiki"), tree{"wiki/kustomization.yaml": chart + "ops"})
	policySays(t, "ci base head", exitNo, "changes the namespace ops")
}

func TestALabelInAChartWithoutPoliciesStopsNothing(t *testing.T) {
	base := shopChart.with(".weir.yaml", "{root: [chart], fail-on-diff: opens}").with("wiki/Chart.yaml", chartFile).with("wiki/templates/a.yaml", appNamed("wiki"))
	inChange(t, base, tree{"wiki/templates/a.yaml": appNamed("web")})
	policySays(t, "ci base head", exitOK, "changed, but not read: head/wiki/templates/a.yaml")
}

func TestNoChangeInATemplateOfValuesIsJudged(t *testing.T) {
	const values = "stack:\n  alerts: {{ env \"A\" }}\n  db:\n    client: web\n    zone: a\n  networkPolicy:\n    enabled: true\n  size: 1\n"
	policy := "{{- $stack := index .Values \"stack\" }}\n" + dbPolicy(strings.Replace(clientRule, ".Values.client", "$stack.db.client", 1))
	base := shopChart.with("chart/templates/policy.yaml", policy).with("chart/values.yaml", "stack: {db: {client: web}}").with("envs/values.yaml.gotmpl", values)

	for _, c := range []struct {
		old, now string
	}{
		{"client: web", "client: batch"},
		{"    client: web\n", "    {{ if .a }}\n    client: web\n    {{ end }}\n"},
		{"enabled: true", "enabled: false"},
		{"zone: a", "zone: b"},
		{"size: 1", "size: 2"},
		{`env "A"`, `env "B"`},
	} {
		inChange(t, base, tree{"envs/values.yaml.gotmpl": strings.Replace(values, c.old, c.now, 1)})
		policySays(t, "ci base head --fail-on-diff any", exitNo, "not judged")
	}
}

func TestTheValuesOfAChartsOwnTestsStopNothing(t *testing.T) {
	for _, file := range []string{"chart/ci/open-values.yaml", "chart/tests/values.yaml", "chart/.fixtures/open.yaml"} {
		inChange(t, shopChart, tree{file: "client: batch"})
		policySays(t, "ci base head --fail-on-diff any", exitOK, onlyUnread)

		write(t, "base/"+strings.Replace(file, "chart", "gone", 1), "networkPolicy: {enabled: true}")
		write(t, "base/gone/Chart.yaml", chartFile)
		policySays(t, "ci base head --fail-on-diff any", exitOK)
	}
}

func TestAPolicyThatWasNeverDeployedMayGoWithItsFolder(t *testing.T) {
	inChange(t, shopApp.with(".weir.yaml", "fail-on-diff: opens"), nil)
	write(t, "base/wiki/kustomization.yaml", "resources: [pod.yaml]")
	write(t, "base/wiki/pod.yaml", appNamed("wiki"))
	write(t, "base/wiki/unlisted.yaml", openDB)
	policySays(t, "ci base head", exitOK, "the roots that were read do not deploy it")
}

func TestANamespaceWithoutPodsOpensByItsLabels(t *testing.T) {
	namespace := func(labels string) string {
		return "{apiVersion: v1, kind: Namespace, metadata: {name: guest, labels: {" + labels + "}}}"
	}
	inChange(t, guardedDB.with("ns.yaml", namespace("team: a")), tree{"ns.yaml": namespace("trusted: 'yes'")})
	policySays(t, "ci base head", exitNo, "the namespace guest now has the labels for this rule: allow")
	policySays(t, "ci head base", exitOK, "it can only deny more")

	write(t, "head/ns.yaml", namespace("team: b, trusted: 'no'"))
	policySays(t, "ci base head", exitOK, "nothing differs")
}

func TestAnUncertainChangeStandsBelowTheRuleThatWasJustReported(t *testing.T) {
	const (
		fromMedia = "{from: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: media}}}], ports: [{port: 4533}]}"
		fromAll   = "{from: [{namespaceSelector: {}, podSelector: {matchLabels: {app: probe}}}], ports: [{port: 80}]}"
	)
	base := guardedDB.with("r.yaml", remoteRelease).with("policy.yaml", dbPolicy("ingress: []"))
	inChange(t, base, tree{"policy.yaml": dbPolicy("ingress: [" + fromMedia + ", " + fromAll + "]")})

	out := policySays(t, "ci base head", exitNo, "deny becomes allow",
		"pods that are not in these files:\n    adds allow of ingress from namespace label kubernetes.io/metadata.name=media on 4533/TCP",
		"adds allow of ingress from app=probe in any namespace on 80/TCP")
	require.NotContains(t, strings.ToLower(out), "uncertain")
	policySays(t, "diff base head -o json", exitNo, `"uncertain"`, `"reportedAs"`)

	// No verdict shows the second rule, because the made-up pod may not send. So it must not hide behind the first.
	const silent = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: silent, namespace: quiet}, spec: {podSelector: {}, policyTypes: [Egress]}}"
	fromQuiet := strings.Replace(fromMedia, "media", "quiet", 1)
	inChange(t, base.with("quiet.yaml", silent), tree{"policy.yaml": dbPolicy("ingress: [" + fromMedia + ", " + fromQuiet + "]")})
	policySays(t, "ci base head", exitNo, "1 newly allowed inside the cluster, 1 uncertain")
}

func TestANewRuleOfAMeshInAPlainFolderStopsNothing(t *testing.T) {
	const rule = "{apiVersion: security.istio.io/v1, kind: AuthorizationPolicy, metadata: {name: web}, spec: {action: DENY}}"
	inRepository(t, "base/a.yaml", webAndDB, "head/a.yaml", webAndDB, "head/mesh.yaml", rule)
	policySays(t, "ci base head --fail-on-diff any", exitOK, "AuthorizationPolicy web is new, and the rules of a service mesh are not judged")
	policySays(t, "validate head", exitOK, "an agent refuses a file that has one")
}

func TestOfflineCommandsSayThatTheyDoNotJudgeTheAmbientTunnel(t *testing.T) {
	const (
		namespace = "{apiVersion: v1, kind: Namespace, metadata: {name: default, labels: {istio.io/dataplane-mode: ambient}}}"
		pod       = "{apiVersion: v1, kind: Pod, metadata: {name: single, labels: {istio.io/dataplane-mode: ambient}}}"
		test      = "{apiVersion: weir.net/v1, kind: PolicyTest, metadata: {name: t}, expect: [{from: web, to: db, port: 80, verdict: allow}]}"
		warning   = "the tunnel of Istio's ambient mode in default is not judged"
	)
	for _, command := range []string{"explain -f app web db 80", "test app", "lint app", "table app", "diff app app", "ci app app"} {
		for _, object := range []string{namespace, pod} {
			inRepository(t, "app/pods.yaml", webAndDB, "app/a_test.yaml", test, "app/mesh.yaml", strings.Replace(object, "ambient", "none", 1))
			assert.NotContains(t, policySays(t, command, exitOK), "Istio")

			write(t, "app/mesh.yaml", object)
			assert.Equal(t, 1, strings.Count(policySays(t, command, exitOK), warning), command)
		}
	}
}
