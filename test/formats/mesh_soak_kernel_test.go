//go:build soak

package formats

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	meshExample = "../../examples/mesh"
	meshKinds   = "nodes,weirnodes,weiridentities,weirendpointslices,weirpeers,weirpeernodes,services,endpointslices,serviceexports,serviceimports"
	accessKinds = "serviceaccounts,secrets,roles,rolebindings,clusterrolebindings"
)

func TestTheProgramsStoreAllThatTheLastReleaseStoredForAMesh(t *testing.T) {
	bin := programs(t)
	env := testutils.Kernel(t, apiserver.Needs("curl", "git")...)
	weir := filepath.Join(bin, "weir")

	east := startScene(t, env, bin, meshExample+"/east", "--peer=west="+meshExample+"/west")
	peer, err := lab.Open(filepath.Join(east.lab.Dir(), "peers", "west"))
	require.NoError(t, err)
	west := &scene{t: t, lab: peer, node: peer.Nodes()[0]}

	east.shareServices(weir, "testdata/mesh/east.yaml")
	west.shareServices(weir, "testdata/mesh/west.yaml")
	east.callAcrossClusters(weir)
	east.suggestFiles(weir)
	east.readMeshSettings(weir)

	imported := []string{`source-cluster": "east"`, `source-cluster": "west"`, `"ips"`, `"cluster": "east"`, `"cluster": "west"`, `"Conflict"`}
	east.files["west.json"] = west.awaitObjects([]string{meshKinds}, append(imported, "refusedByPeer")...)
	east.files["east.json"] = east.awaitObjects([]string{meshKinds}, append(imported, "peer-refused-nodes", `"refused"`, "weir.net/preferred", `"ready": false`)...)
	east.files["crds.json"] = east.awaitObjects([]string{"crd", "weirpeernodes.weir.net", "weirpeers.weir.net"})
	east.files["access.json"] = withoutCredentials(east.awaitObjects([]string{accessKinds, "-A", "-l", "weir.net/access-for"}, "weir-peer-west"))
	east.files["data/mesh-peers.json"] = east.awaitFile(filepath.Join(east.node.Dir(), "data/mesh-peers.json"), "n2")

	recordOrCompare(t, "mesh", east.files)
}

// awaitObjects returns the JSON of "kubectl get", once it has all the words.
func (s *scene) awaitObjects(args []string, words ...string) []byte {
	return s.await(args[0], func() []byte { return s.kubectl("", append([]string{"get", "-o", "json"}, args...)...) }, words...)
}

func (s *scene) awaitKinds(kinds ...string) {
	s.await("the CRDs", func() []byte { return s.kubectl("", "api-resources", "-o", "name") }, kinds...)
}

func (s *scene) awaitHistory(weir string, words ...string) []byte {
	return s.await("the saved history", func() []byte {
		return s.run("", weir, "--socket", s.node.Socket(), "flows", "history", "-o", "-")
	}, words...)
}

// call asks a server of the lab from a pod until it answers.
func (s *scene) call(weir, pod, address string) {
	s.run("", weir, "lab", "--dir", s.lab.Dir(), "exec", pod, "--",
		"curl", "-sS", "--noproxy", "*", "--max-time", "2", "--retry", "20", "--retry-delay", "1", "--retry-all-errors", address)
}

func (s *scene) shareServices(weir, objects string) {
	s.kubectl(string(s.run("", weir, "mesh", "mcs")), "create", "--validate=false", "-f", "-")
	s.awaitKinds("serviceexports", "serviceimports")
	s.kubectl("", "create", "--validate=false", "-f", objects)
}

// callAcrossClusters records a peer's pod at each end of a connection.
func (s *scene) callAcrossClusters(weir string) {
	s.call(weir, "shop/web", "10.77.1.3:8080")
	s.call(weir, "shop/web", "10.78.1.3:8080")
	s.call(weir, "shop/batch@west", "10.77.1.2:80")
	s.files["history.jsonl"] = s.awaitHistory(weir, "api@west", "batch@west")
}

func (s *scene) suggestFiles(weir string) {
	dir := s.t.TempDir()
	s.run(string(s.files["history.jsonl"]), weir, "policy", "suggest", "--output-dir", dir, "--shared", "--default-deny")

	paths, err := filepath.Glob(filepath.Join(dir, "shop", "*"))
	require.NoError(s.t, err)
	require.NotEmpty(s.t, paths)
	for _, path := range paths {
		s.files["suggested/shop/"+filepath.Base(path)] = s.read(path)
	}
}

// readMeshSettings lets the CLI accept the keys of .weir.yaml that describe a mesh. No command writes them.
func (s *scene) readMeshSettings(weir string) {
	settings := []byte("cluster-name: shop\nknown-as: east\npeer:\n  west: ../west\n")
	dir := s.t.TempDir()
	require.NoError(s.t, os.CopyFS(dir, os.DirFS(meshExample)))
	s.run("", "git", "init", dir) // a peer must be in the same repository
	require.NoError(s.t, os.WriteFile(filepath.Join(dir, "east", ".weir.yaml"), settings, 0o600))

	require.Contains(s.t, string(s.run("", weir, "policy", "table", filepath.Join(dir, "east"))), "@west")
	s.files["repository/.weir.yaml"] = settings
}

// withoutCredentials replaces the tokens and certificates of Secrets.
func withoutCredentials(objects []byte) []byte {
	credential := regexp.MustCompile(`"(token|ca\.crt)": "[^"]*"`)
	return credential.ReplaceAll(objects, []byte(`"$1": "`+base64.StdEncoding.EncodeToString([]byte("removed"))+`"`))
}
