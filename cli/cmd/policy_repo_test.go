package cmd

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func appNamed(name string) string {
	return fmt.Sprintf("{apiVersion: apps/v1, kind: Deployment, metadata: {name: %s}, spec: {template: {metadata: {labels: {app: %[1]s}}}}}\n---\n", name)
}

var webAndDB = appNamed("web") + appNamed("db")

// dbPolicy has its rules in line 6.
func dbPolicy(rules string) string {
	return "apiVersion: networking.k8s.io/v1\nkind: NetworkPolicy\nmetadata: {name: db}\nspec:\n  podSelector: {matchLabels: {app: db}}\n  " + rules + "\n---\n"
}

func webPolicy(rules string) string {
	return "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: web}, spec: {endpointSelector: {matchLabels: {app: web}}, " + rules + "}}\n---\n"
}

const (
	ingressFromWeb = "ingress: [{from: [{podSelector: {matchLabels: {app: web}}}]}]"
	remoteRelease  = "{apiVersion: helm.toolkit.fluxcd.io/v2, kind: HelmRelease, metadata: {name: shop}, spec: {chartRef: {kind: OCIRepository, name: shop}}}\n---\n"
)

// inRepository changes into a new folder with files, given as pairs of name and text.
func inRepository(t *testing.T, files ...string) {
	t.Chdir(t.TempDir())
	for i := 0; i < len(files); i += 2 {
		write(t, files[i], files[i+1])
	}
}

// policySays runs "weir policy", and returns both outputs.
func policySays(t *testing.T, line string, code int, parts ...string) string {
	t.Helper()
	got, out, errOut := runWeir(t, strings.Fields("policy "+line)...)
	require.Equal(t, code, got, "%s: %s%s", line, out, errOut)
	for _, part := range parts {
		require.Contains(t, out+errOut, part, line)
	}
	return out + errOut
}

func TestGatesSeeAChangeInsideAKustomization(t *testing.T) {
	inRepository(t, "empty.yaml", "\n", "failed/all.yaml", "")
	for side, rules := range map[string]string{"base": ingressFromWeb, "head": "ingress: [{}]"} {
		write(t, side+"/pods.yaml", webAndDB)
		write(t, side+"/db/kustomization.yaml", "resources: [policy.yaml]")
		write(t, side+"/db/policy.yaml", dbPolicy(rules))
	}
	policySays(t, "ci base head --fail-on-diff any", exitNo, "diff      failed", "head/db/policy.yaml:6")
	policySays(t, "ci base base --fail-on-diff any", exitOK)
	policySays(t, "ci base empty.yaml --fail-on-diff opens", exitFailed, "empty.yaml is empty")
	policySays(t, "ci base failed --fail-on-diff opens", exitFailed, "holds no objects")
	write(t, "head/db/kustomization.yaml", "resources: []")
	policySays(t, "diff base head", exitNo, "not deployed")
}

func TestNoGatePassesOnUnreadInputUnlessItIsExcluded(t *testing.T) {
	const test = "{apiVersion: weir.net/v1, kind: PolicyTest, metadata: {name: t}, expect: [{from: web, to: db, port: 1, verdict: allow}]}"
	for name, c := range map[string]struct{ file, text, flag string }{
		"remote chart": {"x/release.yaml", remoteRelease, "--skip-remote"},
		"submodule":    {".gitmodules", "[submodule \"x\"]\n\tpath = x\n", "--skip-remote"},
		"failed build": {"x/kustomization.yaml", "resources: [gone.yaml]", "--exclude x"},
		"plugin":       {"x/kustomization.yaml", "generators: ['{apiVersion: a.example/v1, kind: Maker, metadata: {name: m}}']", "--skip-kind Maker"},
		"broken file":  {"x/p.yaml", "kind: NetworkPolicy\nspec: [", "--exclude x/p.yaml"},
		"template":     {"x/k.yaml", "{apiVersion: kyverno.io/v1, kind: ClusterPolicy, spec: {rules: [{generate: {kind: NetworkPolicy, data: {}}}]}}", "--exclude x/k.yaml"},
		"variable":     {"x/p.yaml", webPolicy(`ingress: [{fromCIDR: ["${LAN}"]}]`), "--var LAN=10.1.0.0/24"},
	} {
		t.Run(name, func(t *testing.T) {
			inRepository(t, "app/kustomization.yaml", "resources: [a.yaml]", "app/a.yaml", webAndDB, "app/a_test.yaml", test, c.file, c.text)
			advice, _, _ := strings.Cut(c.flag, "=")
			for line, code := range map[string]int{"table": exitOK, "explain web db 1": exitOK, "validate .": exitNo, "lint .": exitNo, "test .": exitFailed, "diff . .": exitFailed, "ci . .": exitFailed} {
				policySays(t, line, code, advice)
				policySays(t, line+" "+c.flag, exitOK)
			}
		})
	}
	inRepository(t, "rendered.yaml", webAndDB+remoteRelease, "r/.git/HEAD", "", "r/a.yaml", webAndDB+"{apiVersion: crd.antrea.io/v1beta1, kind: ClusterGroup, metadata: {name: g}}")
	policySays(t, "diff rendered.yaml rendered.yaml", exitFailed, "--skip-remote")
	policySays(t, "table r", exitOK, "not read: kind: ClusterGroup")
	policySays(t, "diff r r", exitFailed, "--skip-kind ClusterGroup")
}

func TestAFileOfTestsIsRunAgainstItsKustomization(t *testing.T) {
	inRepository(t, "app/kustomization.yaml", "{namespace: shop, resources: [a.yaml]}", "app/a.yaml", webAndDB+dbPolicy("ingress: []"),
		"app/a_test.yaml", "{apiVersion: weir.net/v1, kind: PolicyTest, metadata: {name: t}, expect: [{from: shop/web, to: db, port: 1, verdict: deny}]}")
	policySays(t, "test ./app/a_test.yaml", exitOK, "1 expectation passed")
}

func TestARepositoryTellsTheNameOfItsCluster(t *testing.T) {
	inRepository(t, "kustomization.yaml", "resources: [a.yaml]", "a.yaml", webAndDB+strings.Replace(webPolicy("ingress: [{}]"), "app: web", "io.cilium.k8s.policy.cluster: home", 1))
	policySays(t, "explain db web 1", exitNo, `called "home"`)
	policySays(t, "explain db web 1 --cluster-name other", exitOK)
}

func TestKindsAndFilesOfOtherProgramsAreSkipped(t *testing.T) {
	object := func(version, kind string) string {
		return fmt.Sprintf("{apiVersion: %s, kind: %s, metadata: {name: x}}\n---\n", version, kind)
	}
	inRepository(t, ".git/HEAD", "", "talos.yaml", "machine: {type: worker}", "list.json", "[1]", "jinja.yaml", "{% if a %}", "other.yaml", object("v1", "Route")+object("a.example/v1", "BackupPolicy"),
		"a.yaml", webAndDB+object("kyverno.io/v1", "ClusterPolicy")+object("cilium.io/v2", "CiliumLoadBalancerIPPool")+object("image.toolkit.fluxcd.io/v1", "ImagePolicy"))
	policySays(t, "validate a.yaml", exitOK, "2 pods, 0 problems\n")
	policySays(t, "validate .", exitOK, "2 pods")
	write(t, "maker.yaml", "{apiVersion: kyverno.io/v1, kind: ClusterPolicy, spec: {rules: [{generate: {kind: NetworkPolicy}}]}}")
	policySays(t, "validate maker.yaml", exitNo, "may affect traffic")
	write(t, "typo.yaml", object("networking.k8s.io/v1", "NetworkPolcy"))
	policySays(t, "validate .", exitNo, "did you mean NetworkPolicy")
}

func TestAFileTakesVariablesFromFlags(t *testing.T) {
	inRepository(t, "a.yaml", webAndDB+webPolicy(`ingress: [{fromCIDR: ["${LAN}"]}]`))
	policySays(t, "table a.yaml", exitFailed, "--var NAME=VALUE")
	policySays(t, "explain -f a.yaml --var LAN=192.0.2.0/25 192.0.2.1 web 80", exitOK)
	policySays(t, "explain -f a.yaml --var LAN=192.0.2.0/25 192.0.2.200 web 80", exitNo)
}

func TestSelectorsGiveMarkedRowsForUnknownPods(t *testing.T) {
	known := remoteRelease + appNamed("tool")
	inRepository(t, "old/a.yaml", known+dbPolicy(ingressFromWeb), "new/a.yaml", known, "alone.yaml", dbPolicy(ingressFromWeb), "whole.yaml", appNamed("db")+dbPolicy(ingressFromWeb))
	policySays(t, "table old", exitOK, "default/db~", "default/web~", "2 pods made from selectors")
	policySays(t, "table alone.yaml", exitOK, "default/db~")
	require.NotContains(t, policySays(t, "table whole.yaml", exitOK), "~")
	policySays(t, "explain -f old web db~ 80", exitOK)
	policySays(t, "explain -f old tool db 80", exitNo)
	policySays(t, "diff old new --skip-remote", exitNo, "default/db~")
}

func TestMadeUpAddressesComeFromThePodRange(t *testing.T) {
	const node = "{apiVersion: v1, kind: Node, metadata: {name: n1}, spec: {podCIDRs: [10.244.0.0/24]}}\n---\n"
	block := webAndDB + dbPolicy("ingress: [{from: [{ipBlock: {cidr: 10.244.0.0/16}}]}]")
	inRepository(t, "block.yaml", block, "node.yaml", node+block, "except.yaml", node+webAndDB+dbPolicy("ingress: [{from: [{ipBlock: {cidr: 0.0.0.0/0, except: [10.244.0.0/16]}}]}]"))
	const ask = "explain web db 80 --family IPv4 -f "
	policySays(t, ask+"block.yaml", exitNo, "made-up pod addresses decide whether 10.244.0.0/16")
	for line, code := range map[string]int{ask + "node.yaml --node n1": exitOK, ask + "except.yaml": exitNo, ask + "block.yaml --pod-cidr 10.244.0.0/16": exitOK, "explain db web 80 -f block.yaml": exitOK} {
		require.NotContains(t, policySays(t, line, code), "made-up")
	}
}

func TestLintDoesNotTakeTheUnseenForAbsent(t *testing.T) {
	const dns = `{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: dns}, spec: {endpointSelector: {matchLabels: {io.cilium.k8s.policy.cluster: default}},
 egress: [{toEntities: [cluster], toPorts: [{ports: [{port: "53"}], rules: {dns: [{matchPattern: "*"}]}}]}]}}`
	const names, service = "egress: [{toFQDNs: [{matchName: a.example}]}]", "egress: [{toServices: [{k8sService: {serviceName: %s, namespace: default}}]}]"
	for _, c := range []struct {
		text, want string
		code       int
	}{
		{webPolicy(names) + dns, "0 findings", exitOK},
		{remoteRelease + webPolicy(names), "WL503", exitNo},
		{remoteRelease + webPolicy(names) + strings.Replace(dns, "io.cilium.k8s.policy.cluster", "dns", 1), "WL503 name-without-dns (note)", exitOK},
		{webPolicy(fmt.Sprintf(service, "kubernetes")), "0 findings", exitOK},
		{webPolicy(fmt.Sprintf(service, "gone")), "nobody; add the object, or correct the name\n", exitNo},
		{remoteRelease + appNamed("tool") + dbPolicy(ingressFromWeb), "WL202 no-subject (note)", exitOK},
		{remoteRelease + appNamed("frontend") + dbPolicy(strings.Replace(ingressFromWeb, "web", "frontnd", 1)), "did you mean frontend", exitNo},
		{dbPolicy("ingress: [{from: [{namespaceSelector: {}}]}]"), "WL108 not-outside (note)", exitOK},
		{dbPolicy("policyTypes: [Egress]\n  egress: [{to: [{ipBlock: {cidr: 0.0.0.0/0}}]}]"), "WL117", exitOK},
		{"{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: d}, spec: {endpointSelector: {}, ingressDeny: [{}]}}\n---\n" + webPolicy("ingress: [{fromEntities: [host]}]"), "0 findings", exitOK},
	} {
		inRepository(t, "a.yaml", c.text)
		policySays(t, "lint a.yaml", c.code, c.want)
	}
}

func TestAllEscapesOfJSONAreRead(t *testing.T) {
	text := `{"apiVersion": "networking.k8s.io\/v1", "kind": "NetworkPolicy",` + "\n" + `"metadata": {"name": "a", "annotations": {"a": "\ud83d\ude00 \\/"}},` + "\n" + `"spec": {"podSelector": {}}}`
	inRepository(t, "a.json", text, "wrong.json", strings.Replace(text, "podSelector", "podSelectr", 1))
	policySays(t, "validate a.json", exitOK, "1 policy")
	policySays(t, "validate wrong.json", exitNo, "wrong.json:3")
}

func TestNamesAreNoCommandsForTerminalsOrCILogs(t *testing.T) {
	const name = `"t\n::warning::x\e[31m"`
	inRepository(t, "::a\n::error::\x1b[31m.yaml", webAndDB+dbPolicy("ingress: [{}]")+"{apiVersion: weir.net/v1, kind: PolicyTest, metadata: {name: "+name+
		"}, outside: [{name: "+name+", addresses: [192.0.2.1]}], expect: [{from: [web, 192.0.2.1, "+name+"], to: db, port: 1, verdict: deny}, {from: web, to: db, port: 1, verdict: allow, rule: "+name+"}]}")
	for line, code := range map[string]int{"test .": exitNo, "test . --tap -": exitNo, "lint .": exitNo, "explain web db 1": exitOK, "fmt --check .": exitNo, "ci . .": exitNo} {
		out := policySays(t, line, code, "\ufffd[31m")
		require.NotRegexp(t, `\x1b|(?m)^\s*::`, out, line)
	}
}

func TestDeepAndHugeFilesAreRefused(t *testing.T) {
	inRepository(t, "deep.yaml", dbPolicy("a: "+strings.Repeat("{a: ", 9000)+strings.Repeat("}", 9000)), "huge.yaml", "")
	policySays(t, "fmt deep.yaml", exitNo, "deep.yaml:6: is nested more than 100 levels")
	require.NoError(t, os.Truncate("huge.yaml", 300<<20))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	policySays(t, "validate huge.yaml", exitNo, "has more than")
	runtime.ReadMemStats(&after)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(100<<20))
}

func TestDiffAndCITakeRevisions(t *testing.T) {
	inRepository(t, ".gitattributes", "*.yaml export-ignore\n", "base/kustomization.yaml", "resources: [pods.yaml, db.yaml]", "base/pods.yaml", webAndDB,
		"base/db.yaml", dbPolicy(ingressFromWeb), "prod/kustomization.yaml", "resources: [../base]")
	write(t, "picture.png", strings.Repeat("\x00\n", 2<<20))
	commit := func() {
		out, err := exec.CommandContext(t.Context(), "sh", "-c", "git init -q && git add . && git -c user.name=a -c user.email=a@example.org commit -qm a").CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	temporary := t.TempDir()
	t.Setenv("TMPDIR", temporary)
	commit()
	policySays(t, "diff HEAD prod", exitOK)
	write(t, "base/db.yaml", dbPolicy("ingress: []"))
	policySays(t, "diff HEAD prod", exitNo, "HEAD:base/db.yaml:6")
	commit()
	policySays(t, "diff HEAD~1 HEAD --root prod", exitNo)
	policySays(t, "ci HEAD:prod HEAD~1:prod --fail-on-diff opens", exitNo, " base/db.yaml:6")
	policySays(t, "diff HEAD:gone prod", exitFailed, "has no gone")
	policySays(t, "diff HEAD~9 prod", exitFailed, "no git revision")
	write(t, "first/a.yaml", webAndDB)
	policySays(t, "ci HEAD first", exitOK)
	left, err := os.ReadDir(temporary)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestEachSideOfAComparisonReadsItsOwnValues(t *testing.T) {
	inRepository(t, "db/Chart.yaml", "{apiVersion: v2, name: db, version: 1.0.0}", "db/templates/pods.yaml", webAndDB,
		"db/templates/policy.yaml", dbPolicy("ingress: {{ toJson .Values.rules }}"), "env/prod.yaml", "rules: []")
	base := t.TempDir()
	out, err := exec.CommandContext(t.Context(), "sh", "-c", `cp -r db env "$0" && git init -q && git add . && git -c user.name=a -c user.email=a@example.org commit -qm a`, base).CombinedOutput()
	require.NoError(t, err, "%s", out)
	for rules, want := range map[string]int{"rules: []": exitOK, "rules: [{}]": exitNo} {
		write(t, "env/prod.yaml", rules)
		for _, sides := range []string{"HEAD db", "HEAD .", base + "/db db"} {
			policySays(t, "diff "+sides+" --values env/prod.yaml", want)
		}
	}
	write(t, "env/new.yaml", "rules: []")
	policySays(t, "diff HEAD db --values env/new.yaml", exitOK, "which has no such file")
}

func TestExcludingTheRootPassesNoGate(t *testing.T) {
	inRepository(t, "prod/kustomization.yaml", "resources: [gone.yaml]")
	policySays(t, "ci . . --root prod", exitFailed, "correct it")
	policySays(t, "ci . . --root prod --exclude prod", exitFailed, "leaves nothing of the root")
}

func TestNoGatePassesAMoveToAnotherRevision(t *testing.T) {
	const application = "{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: %s}, spec: {source: {repoURL: 'https://git.example/own', path: app, targetRevision: REV}}}"
	for name, deployer := range map[string]string{
		"Argo CD": fmt.Sprintf(application, "a"),
		"renamed": fmt.Sprintf(application, "REV"),
		"Flux": "{apiVersion: source.toolkit.fluxcd.io/v1, kind: GitRepository, metadata: {name: flux-system}, spec: {url: 'https://git.example/own', ref: {branch: REV}}}\n---\n" +
			"{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, metadata: {name: a}, spec: {path: app, sourceRef: {kind: GitRepository, name: flux-system}}}",
	} {
		t.Run(name, func(t *testing.T) {
			inRepository(t)
			for side, revision := range map[string]string{"base": "main", "same": "main", "head": "trial"} {
				write(t, side+"/app/all.yaml", webAndDB+dbPolicy(ingressFromWeb))
				write(t, side+"/cluster/all.yaml", strings.ReplaceAll(deployer, "REV", revision))
			}
			for _, gate := range []string{"diff", "ci"} {
				policySays(t, gate+" base same", exitOK)
				policySays(t, gate+" base head --skip-remote", exitFailed, "head/cluster/all.yaml", "revision trial", "--skip-revisions")
				policySays(t, gate+" base head --skip-revisions", exitOK, "revision trial")
			}
		})
	}
}

func TestARuleForSeveralNamespacesIsJudgedAsOne(t *testing.T) {
	wider := strings.Replace(dbPolicy("ingress: [{}]"), "name: db", "name: all", 1)
	inRepository(t, "base/kustomization.yaml", "resources: [all.yaml]", "base/all.yaml", webAndDB+dbPolicy(ingressFromWeb),
		"a/kustomization.yaml", "{namespace: a, resources: [../base, wider.yaml]}", "a/wider.yaml", wider,
		"b/kustomization.yaml", "{namespace: b, resources: [../base]}")
	policySays(t, "lint a", exitNo, "WL302")
	_, out, _ := runWeir(t, "policy", "lint", ".")
	require.NotContains(t, out, "WL302", "namespace b needs the rule")
	write(t, "base/all.yaml", webAndDB+webPolicy("ingress: []"))
	require.Equal(t, 1, strings.Count(policySays(t, "validate .", exitNo), "has no rule"))
}

func TestAnEmptyFileIsRefusedOnlyIfItIsAllThatIsChecked(t *testing.T) {
	inRepository(t, "empty.yaml", "\n", "app/pods.yaml", webAndDB, "app/policy.yaml", dbPolicy(ingressFromWeb))
	for _, command := range []string{"validate app empty.yaml", "validate empty.yaml app/pods.yaml", "validate .", "lint app empty.yaml", "ci empty.yaml app"} {
		policySays(t, command, exitOK, "empty.yaml", "is empty")
	}
	policySays(t, "diff empty.yaml app", exitNo, "is empty")
	for _, command := range []string{"validate", "lint", "table", "test", "diff app", "ci app", "ci empty.yaml", "ci --context c=app app"} {
		policySays(t, command+" empty.yaml", exitFailed, "empty.yaml is empty")
	}
}

func TestTheFirstPolicyOfARemotePodOnlyClosesBesideAHostPolicy(t *testing.T) {
	const hosts = "{apiVersion: cilium.io/v2, kind: CiliumClusterwideNetworkPolicy, metadata: {name: hosts}, " +
		"spec: {nodeSelector: {}, ingress: [{fromEntities: [cluster]}]}}"
	base := tree{".weir.yaml": "{new-only: true, skip-remote: true}", "all.yaml": appNamed("web") + remoteRelease + hosts}
	inChange(t, base, tree{"db.yaml": dbPolicy(ingressFromWeb)})
	policySays(t, gateOnOpens, exitOK)
}
