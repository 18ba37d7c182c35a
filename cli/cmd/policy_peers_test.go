package cmd

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// dbAdmits returns a policy that admits the pods with an app label of a cluster.
func dbAdmits(app, cluster string) string {
	return "{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: db}, spec: {endpointSelector: {matchLabels: {app: db}}, " +
		fmt.Sprintf("ingress: [{fromEndpoints: [{matchLabels: {app: %s, io.cilium.k8s.policy.cluster: %s}}]}]}}\n---\n", app, cluster)
}

func weirPeer(name, podCIDR string) string {
	return fmt.Sprintf("{apiVersion: weir.net/v1alpha1, kind: WeirPeer, metadata: {name: %s}, spec: {podCIDRs: [%s]}}\n---\n", name, podCIDR)
}

func dbService(annotations string) string {
	return "{apiVersion: v1, kind: Service, metadata: {name: db, annotations: {" + annotations + "}}, spec: {selector: {app: db}, ports: [{port: 5432}]}}\n---\n"
}

const globalService = `service.cilium.io/global: "true"`

// relabelledWeb keeps the name of the Deployment.
var relabelledWeb = strings.Replace(appNamed("web"), "app: web", "app: frontend", 1)

func commitAll(t *testing.T) {
	t.Helper()
	for _, line := range []string{"init -q", "add -A", "-c user.name=t -c user.email=t@example.com commit -qm base"} {
		out, err := exec.CommandContext(t.Context(), "git", strings.Fields(line)...).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
}

func TestEachClusterHasItsOwnPoliciesAndItsOwnNameForTheOther(t *testing.T) {
	inRepository(t, "a/all.yaml", webAndDB+dbPolicy(ingressFromWeb), "b/all.yaml", webAndDB+dbAdmits("web", "home"))

	policySays(t, "explain -f a --peer west=b web db@west 80", exitFailed, "the peer west names home", "--known-as")
	const explain = "explain -f a --peer west=b --known-as home "
	policySays(t, explain+"web db@west 80", exitOK, "default/web -> default/db@west", "CiliumNetworkPolicy default/db@west ingress[0] (b/all.yaml")
	policySays(t, explain+"web@west db@west 80", exitNo)
	policySays(t, explain+"deploy/web@west db 80", exitNo, "NetworkPolicy default/db (a/all.yaml")
	policySays(t, explain+"web db 80", exitOK)
	policySays(t, explain+"node db@west 80", exitNo)
	policySays(t, explain+"node@west db@west 80", exitOK, "the local node")

	// Both call themselves default, so that name means the peer itself.
	write(t, "b/all.yaml", webAndDB+dbAdmits("web", "default"))
	policySays(t, explain+"web db@west 80", exitNo)
	policySays(t, explain+"web@west db@west 80", exitOK)
}

func TestThePeersNameForTheClusterIsFoundByEvidence(t *testing.T) {
	for name, files := range map[string][]string{
		"the folder":          {"east/all.yaml", webAndDB, "west/all.yaml", webAndDB + dbAdmits("web", "east")},
		"the only WeirPeer":   {"east/all.yaml", webAndDB, "west/all.yaml", webAndDB + dbAdmits("web", "hq") + weirPeer("hq", "10.1.0.0/16")},
		"the peer's settings": {"east/all.yaml", webAndDB, "west/all.yaml", webAndDB + dbAdmits("web", "hq"), "west/.weir.yaml", "peer: {hq: ../east}"},
		"the own settings":    {"east/all.yaml", webAndDB, "west/all.yaml", webAndDB + dbAdmits("web", "hq"), "east/.weir.yaml", "known-as: hq"},
	} {
		t.Run(name, func(t *testing.T) {
			inRepository(t, files...)
			policySays(t, "explain -f east --peer west=west web db@west 80", exitOK)
		})
	}
}

func TestClustersThatAreNotJoinedSeeEachOtherAsTheWorld(t *testing.T) {
	const fromWorld = "ingress: [{fromCIDR: [10.3.0.0/16, 10.1.0.0/16]}]"
	inRepository(t, "east/all.yaml", webAndDB+weirPeer("west", "10.2.0.0/16")+weirPeer("north", "10.3.0.0/16"),
		"west/all.yaml", webAndDB+weirPeer("east", "10.1.0.0/16")+webPolicy(fromWorld),
		"north/all.yaml", webAndDB+weirPeer("east", "10.1.0.0/16"))

	const explain = "explain -f east --peer west=west --peer north=north --family IPv4 "
	policySays(t, explain+"db@north web@west 80", exitOK)
	policySays(t, explain+"db web@west 80", exitNo)
	policySays(t, "table east --peer west=west", exitOK, `connections with the peer "north" are not judged`)
}

func TestAChangeOfOneClusterShowsWhatItCutsInAnother(t *testing.T) {
	inRepository(t, "old/east/all.yaml", webAndDB, "clusters/east/all.yaml", relabelledWeb+appNamed("db"),
		"clusters/west/all.yaml", webAndDB+dbAdmits("web", "east"))

	policySays(t, "diff old/east clusters/east", exitOK, "no policy was read")
	out := policySays(t, "diff --peer west=clusters/west old/east clusters/east", exitNo, "default/web -> default/db@west", "clusters/west/all.yaml:5")
	require.NotContains(t, out, "no policy was read")

	policySays(t, "ci old/east old/east", exitOK, "no policy was read")
	out = policySays(t, "ci --peer west=clusters/west old/east old/east", exitOK, "nothing differs")
	require.NotContains(t, out, "no policy was read")
}

func TestBothClustersOfOneRepositoryAreComparedWithTheirOldVersions(t *testing.T) {
	for name, c := range map[string]struct{ settings, text, args string }{
		"by the flag":         {"README.yaml", "", "HEAD clusters/east --peer west=clusters/west"},
		"by its own settings": {"clusters/east/.weir.yaml", "peer: {west: ../west}", "HEAD clusters/east"},
		"as two roots":        {".weir.yaml", "{root: [clusters/east], peer: {west: clusters/west}}", "HEAD ."},
	} {
		t.Run(name, func(t *testing.T) {
			inRepository(t, c.settings, c.text, "clusters/east/all.yaml", webAndDB, "clusters/west/all.yaml", webAndDB+dbAdmits("web", "east"))
			commitAll(t)

			write(t, "clusters/east/all.yaml", relabelledWeb+appNamed("db"))
			policySays(t, "ci --fail-on-diff any "+c.args, exitNo, "default/web -> default/db@west")

			// The peer follows the new label, so nothing is cut.
			write(t, "clusters/west/all.yaml", webAndDB+dbAdmits("frontend", "east"))
			out := policySays(t, "ci --fail-on-diff any "+c.args, exitOK)
			require.NotContains(t, out, "not compared")
			policySays(t, "diff "+c.args, exitOK)

			write(t, "clusters/west/all.yaml", webAndDB+dbAdmits("db", "east"))
			policySays(t, "ci --fail-on-diff opens "+c.args, exitNo, "default/db -> default/db@west", "default/web -> default/db@west")
		})
	}
}

func TestAPeerCanBeAnotherDestinationOfTheSameFolder(t *testing.T) {
	application := func(cluster string) string {
		return fmt.Sprintf("{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {name: %s}, "+
			"spec: {source: {repoURL: 'https://example.com/r.git', path: %[1]s}, destination: {name: %[1]s, namespace: default}}}\n---\n", cluster)
	}
	inRepository(t, "argo/apps.yaml", application("east")+application("west"), ".weir.yaml", "{root: [argo], destination: east, peer: {west: .}}",
		"east/all.yaml", webAndDB, "west/all.yaml", webAndDB+dbAdmits("web", "east"))
	commitAll(t)

	policySays(t, "explain web db@west 80", exitOK)
	write(t, "west/all.yaml", webAndDB+dbAdmits("db", "east"))
	out := policySays(t, "ci HEAD . --fail-on-diff opens", exitNo, "default/db -> default/db@west")
	require.NotContains(t, out, "was not given")
}

func TestTheGateNamesWhatItCannotJudgeOfAMesh(t *testing.T) {
	const export = "{apiVersion: multicluster.x-k8s.io/v1alpha1, kind: ServiceExport, metadata: {name: db}}\n---\n"
	twoClusters := strings.Replace(dbAdmits("web", "west"), "matchLabels: {app: web, io.cilium.k8s.policy.cluster: west}",
		"matchExpressions: [{key: io.cilium.k8s.policy.cluster, operator: In, values: [west, north]}]", 1)
	onlyWest := strings.Replace(twoClusters, "west, north", "west", 1)
	local := dbPolicy(ingressFromWeb) + webPolicy("ingress: [{fromEntities: [cluster]}]")

	for name, c := range map[string]struct{ old, now, flags, want string }{
		"wider ranges":              {weirPeer("west", "10.2.0.0/16"), weirPeer("west", "10.0.0.0/8"), "--peer west=west", "not judged: WeirPeer west has changed"},
		"a new export":              {dbService(""), dbService("") + export, "", "not judged: ServiceExport db is new"},
		"an annotation":             {dbService(""), dbService(globalService), "", "not judged: Service db changes how it is shared"},
		"a cluster not given":       {onlyWest, twoClusters, "--peer west=west --ignore WL212", "the cluster north, which was not given"},
		"the mesh without any peer": {local, strings.Replace(local, "[cluster]", "[cluster-mesh]", 1), "", "the pods of other clusters"},
	} {
		t.Run(name, func(t *testing.T) {
			inRepository(t, "base/all.yaml", webAndDB+c.old, "head/all.yaml", webAndDB+c.now, "west/all.yaml", webAndDB)
			policySays(t, "ci base head --fail-on-diff opens "+c.flags, exitNo, c.want)
			policySays(t, "ci head head --fail-on-diff any "+c.flags, exitOK)
		})
	}
}

func TestTheFirstWeirPeerShowsAsAJoin(t *testing.T) {
	rules := webAndDB + webPolicy("ingress: [{fromEntities: [cluster-mesh]}]")
	inRepository(t, "base/all.yaml", rules, "head/all.yaml", rules+weirPeer("west", "10.2.0.0/16"), "west/all.yaml", appNamed("batch"))
	policySays(t, "diff base head --peer west=west", exitNo, "default/batch@west -> default/web")
}

func TestAGlobalServiceHasTheBackendsOfItsPeers(t *testing.T) {
	inRepository(t, "base/all.yaml", webAndDB+dbService(""), "head/all.yaml", webAndDB+dbService(globalService),
		"west/all.yaml", webAndDB+dbService(globalService)+dbPolicy(ingressFromWeb))

	out := policySays(t, "diff base head --peer west=west", exitNo, "default/db@west:5432/TCP added", "partly allow")
	require.NotContains(t, out, "not judged")
	policySays(t, "explain -f head --peer west=west web svc:db", exitNo, "mixed")
	policySays(t, "lint head --peer west=west", exitNo, "WL306", "default/web reaches default/db, but not default/db@west")

	write(t, "west/all.yaml", webAndDB+dbService(globalService+`, service.cilium.io/shared: "false"`)+dbPolicy(ingressFromWeb))
	policySays(t, "explain -f head --peer west=west web svc:db", exitOK)
	policySays(t, "lint head --peer west=west", exitOK)
}

func TestLintKnowsThePodsOfPeers(t *testing.T) {
	inRepository(t, "east/all.yaml", appNamed("db")+dbAdmits("batch", "west"), "west/all.yaml", appNamed("batch"), "other/all.yaml", appNamed("web"))
	policySays(t, "lint east", exitNo, "WL203", "--peer")
	policySays(t, "lint east --peer west=west", exitOK, "0 findings")
	policySays(t, "lint east --peer west=other", exitNo, "WL203", "no pod of west has app=batch")

	write(t, "east/peer.yaml", weirPeer("west", "10.2.0.0/16"))
	policySays(t, "lint east", exitOK, `the peer "west" are not judged`)

	write(t, "east/all.yaml", webAndDB+appNamed("batch")+webPolicy("ingress: [{fromEntities: [cluster]}, {fromEntities: [cluster-mesh]}], "+
		"ingressDeny: [{fromEndpoints: [{matchLabels: {app: batch}}]}]"))
	out := policySays(t, "lint east --peer west=west", exitNo, "WL305", "default/batch@west", "names no cluster")
	require.NotContains(t, out, "WL302", "the entity cluster does not cover cluster-mesh")
}

func TestPodsAreMadeUpInThePeerThatLacksThem(t *testing.T) {
	inRepository(t, "east/all.yaml", webAndDB+dbAdmits("batch", "west"), "west/all.yaml", dbAdmits("web", "east"))
	out := policySays(t, "table east --peer west=west", exitOK, "default/batch~@west", "default/db~@west")
	require.NotContains(t, out, "web~")
	policySays(t, "explain -f east --peer west=west batch@west db 80", exitOK)
}

func TestWrongPeersAreRefusedWithTheNextStep(t *testing.T) {
	outside := t.TempDir()
	inRepository(t, "east/all.yaml", webAndDB, "east/sub/all.yaml", appNamed("batch"), "west/all.yaml", webAndDB, "wrong/all.yaml", dbPolicy("ingres: []"))
	require.NoError(t, os.Symlink(outside, "link"))

	policySays(t, "table east --peer west", exitFailed, "give NAME=PATH")
	policySays(t, "table east --peer West=west", exitFailed, "is not the name of a cluster")
	policySays(t, "table east --peer default=west", exitFailed, "has the name of the cluster itself")
	policySays(t, "table east --peer west=missing", exitFailed, "peer west", "missing")
	policySays(t, "table east --peer west=east", exitFailed, "the cluster's own folder")
	policySays(t, "table east --peer west=east/sub", exitFailed, "choose the own cluster with --root")
	policySays(t, "table east --peer west=wrong", exitFailed, "peer west", "wrong/all.yaml")
	policySays(t, "ci east east --peer west=wrong", exitFailed, "wrong/all.yaml")

	for _, path := range []string{"../link", "../../..", outside} {
		write(t, "east/.weir.yaml", "peer: {west: "+path+"}")
		require.Regexp(t, "leaves the repository|starts at this folder", policySays(t, "table east", exitFailed))
	}
}

func TestRemovingAPeerWeakensTheSettings(t *testing.T) {
	inRepository(t, "base/.weir.yaml", "peer: {west: ../west}", "base/all.yaml", webAndDB, "west/all.yaml", webAndDB+dbAdmits("web", "head"),
		"head/.weir.yaml", "{}", "head/all.yaml", relabelledWeb+appNamed("db"))
	policySays(t, "ci base head", exitNo, "peer changes from", "may hide the change")
	policySays(t, "ci head base --known-as head", exitOK, "peer changes from")
}

func TestAChangeCannotHideInAPeersFolder(t *testing.T) {
	inRepository(t, "east/.weir.yaml", "{new-only: true, cluster-name: east, peer: {west: ../west}}", "east/all.yaml", webAndDB,
		"west/all.yaml", webAndDB+dbAdmits("web", "east"))
	commitAll(t)
	policySays(t, "explain -f east web@east db@west 80", exitOK)

	write(t, "west/remote.yaml", remoteRelease)
	policySays(t, "ci HEAD east", exitFailed, "west/remote.yaml", "not read")

	write(t, "west/.weir.yaml", "skip-remote: true")
	policySays(t, "ci HEAD east", exitNo, "in the peer west, skip-remote changes", "may hide the change of remote.yaml")
	policySays(t, "ci HEAD east --accept-settings", exitOK)

	write(t, "west/all.yaml", webAndDB+dbAdmits("web", "west"))
	policySays(t, "diff HEAD east", exitNo, "default/web@west -> default/db@west all ports: deny becomes allow")
}
