//go:build soak

package formats

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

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
	east.files["east.json"] = east.awaitObjects([]string{meshKinds}, append(imported, "peer-refused-nodes", `"refused"`, "weir.net/preferred", `"ready": false`,
		"weir.net/standby", "weir.net/doubts", "weir.net/withheld-hostnames", "weir.net/known-as", "weir.net/found-servers", "publishNotReady")...)
	east.files["crds.json"] = east.awaitObjects([]string{"crd", "weirpeernodes.weir.net", "weirpeers.weir.net"})
	east.files["access.json"] = withoutCredentials(east.awaitObjects([]string{accessKinds, "-A", "-l", "weir.net/access-for"}, "weir-peer-west"))
	east.files["roles.json"] = east.awaitObjects([]string{"clusterroles", "weir-mesh-operator", "weir-mesh-agent", "weir-mesh-reader"})
	east.files["kube-system.json"] = east.awaitObjects([]string{"namespace", "kube-system"}, "weir.dev/cluster-names")
	east.files["run/state/mesh-paths.json"] = east.awaitFile(filepath.Join(east.node.Dir(), "run/state/mesh-paths.json"), "10.78.1.1")
	east.files["inquiry.json"] = west.recordInquiry()

	// Without the peer's API server, the import stops.
	require.NoError(t, peer.StopAPI(false))
	east.files["data/mesh-peers.json"] = east.awaitFile(filepath.Join(east.node.Dir(), "data/mesh-peers.json"), "n2", `"outdated"`)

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

// recordInquiry asks the node's agent as an operator does. It then takes the agent's port, and waits for the peer's operator.
func (s *scene) recordInquiry() []byte {
	const agent = "10.78.1.1:4240"
	firstLine := func(conn net.Conn) string {
		defer func() { _ = conn.Close() }()
		require.NoError(s.t, conn.SetDeadline(time.Now().Add(time.Minute)))
		line, _ := bufio.NewReader(conn).ReadString('\n') // empty: a probe of the path, which only knocks
		return line
	}

	conn, err := s.node.Node().Dial(s.t.Context(), "tcp", agent)
	require.NoError(s.t, err)
	_, err = io.WriteString(conn, "east\n")
	require.NoError(s.t, err)
	answer := firstLine(conn)
	require.NotEmpty(s.t, answer)

	require.NoError(s.t, s.node.StopAgent())
	var listener *net.TCPListener
	require.NoError(s.t, s.node.Node().Do(func() (err error) {
		listener, err = net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.MustParseAddrPort(agent)))
		return err
	}))
	defer func() { _ = listener.Close() }()
	require.NoError(s.t, listener.SetDeadline(time.Now().Add(2*time.Minute)))

	question := ""
	for question == "" {
		conn, err := listener.Accept()
		require.NoError(s.t, err)
		question = firstLine(conn)
	}

	text, err := json.MarshalIndent(map[string]string{"agent": agent, "question": question, "answer": answer}, "", "  ")
	require.NoError(s.t, err)
	return text
}

// withoutCredentials replaces the tokens and certificates of Secrets.
func withoutCredentials(objects []byte) []byte {
	credential := regexp.MustCompile(`"(token|ca\.crt)": "[^"]*"`)
	return credential.ReplaceAll(objects, []byte(`"$1": "`+base64.StdEncoding.EncodeToString([]byte("removed"))+`"`))
}
