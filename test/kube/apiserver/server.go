package apiserver

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/testutils/testmode"
)

// ServiceCIDRs are the prefixes of the cluster IPs, unless a flag names others.
const ServiceCIDRs = "10.96.0.0/16,fd00:96::/112"

// CurrentEtcd is the program that "programs.sh bench" builds. Only with it can the server stream its lists.
const CurrentEtcd = "current-etcd"

// Options of a server.
type Options struct {
	Netns string     // path of the network namespace; required
	Addr  netip.Addr // the address in URL; default 127.0.0.1. The server listens on port 6443 of all addresses.
	Flags []string   // more flags of kube-apiserver
	Etcd  string     // the name of its program; default: etcd

	// Controllers says that the caller runs a controller manager. Then pods need a ServiceAccount and get its token.
	Controllers bool
}

// Server is an API server with its etcd. Methods without an error in their results fail the test.
type Server struct {
	URL     string // https://ADDR:6443, valid inside the namespace
	Admin   string // path of a kubeconfig with all rights
	CAFile  string // path of the certificate authority
	KeyFile string // path of the key that signs the tokens of ServiceAccounts

	t             testing.TB
	options       Options
	dir           string
	client        *http.Client
	etcd, api     *Process
	key           *ecdsa.PrivateKey
	ca            *x509.Certificate
	keyPEM, caPEM []byte
}

// Start starts a server and waits until it is ready.
func Start(t testing.TB, o Options) *Server {
	t.Helper()
	o.Addr = cmp.Or(o.Addr, netip.MustParseAddr("127.0.0.1"))
	s := &Server{t: t, options: o, dir: t.TempDir(), URL: "https://" + netip.AddrPortFrom(o.Addr, 6443).String()}
	s.client = &http.Client{Timeout: patience, Transport: &http.Transport{DialContext: s.Dial, TLSClientConfig: s.makeCertificates(o.Addr.AsSlice())}}
	t.Cleanup(s.client.CloseIdleConnections)
	s.Admin = s.Kubeconfig("admin", "system:masters")
	s.Resume()
	return s
}

// Stop kills the API server and etcd, as a crash does. The objects are kept.
func (s *Server) Stop() {
	s.api.Kill()
	s.etcd.Kill()
	s.client.CloseIdleConnections()
}

// Resume starts a stopped server and waits until it is ready.
func (s *Server) Resume() {
	s.t.Helper()
	const etcd = "127.0.0.1:2379"
	s.etcd = Run(s.t, s.command(context.Background(), cmp.Or(s.options.Etcd, "etcd"), "--data-dir="+s.path("etcd"), "--heartbeat-interval=50", "--election-timeout=250",
		"--listen-client-urls=http://"+etcd, "--advertise-client-urls=http://"+etcd, "--unsafe-no-fsync"), s.path("etcd.log"))
	s.etcd.Await(s.t, func() error { return s.answers("http://" + etcd + "/health") })
	flags := []string{
		"--etcd-servers=http://" + etcd, "--authorization-mode=Node,RBAC", "--client-ca-file=" + s.CAFile,
		"--tls-cert-file=" + s.path("server.crt"), "--tls-private-key-file=" + s.KeyFile,
		"--service-account-issuer=https://kubernetes.default.svc", "--service-account-key-file=" + s.KeyFile, "--service-account-signing-key-file=" + s.KeyFile,
		"--advertise-address=" + s.options.Addr.String(), "--service-cluster-ip-range=" + ServiceCIDRs,
		"--allow-privileged", "--kubelet-preferred-address-types=InternalIP", "--enable-priority-and-fairness=false",
		"--kubelet-client-certificate=" + s.path("server.crt"), "--kubelet-client-key=" + s.KeyFile, "--enable-bootstrap-token-auth", // for nodes of kubeadm
	}
	if s.options.Addr.IsLoopback() {
		flags = append(flags, "--endpoint-reconciler-type=none") // no Service may have such a backend
	}
	if !s.options.Controllers {
		flags = append(flags, "--disable-admission-plugins=ServiceAccount")
	}
	api := s.command(context.Background(), "kube-apiserver", append(flags, s.options.Flags...)...)
	if _, isTest := s.t.(*testing.T); isTest && !testmode.Long() {
		api.Env = append(os.Environ(), "GOGC=400") // the clusters of short tests are small, so memory can save CPU time
	}
	s.api = Run(s.t, api, s.path("kube-apiserver.log"))
	for _, path := range []string{"/readyz", "/api/v1/namespaces/kube-system", "/api/v1/namespaces/default"} {
		s.api.Await(s.t, func() error { return s.answers(s.URL + path) })
	}
}

// Snapshot copies the data of a stopped server and returns the folder of the copy.
func (s *Server) Snapshot() string {
	s.t.Helper()
	dir := s.t.TempDir()
	must(s.t, os.CopyFS(dir, os.DirFS(s.path("etcd"))))
	return dir
}

// Restore replaces the data of a stopped server by a snapshot, so resource versions go back. An empty folder gives a new cluster.
func (s *Server) Restore(snapshot string) {
	s.t.Helper()
	must(s.t, os.RemoveAll(s.path("etcd")))
	must(s.t, os.CopyFS(s.path("etcd"), os.DirFS(snapshot)))
}

// Dial connects to IP:PORT from inside the server's namespace. Any goroutine may call it.
func (s *Server) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return lab.Netns(s.options.Netns).Dial(ctx, network, address)
}

// Do sends a request as the administrator and returns the HTTP status and the answer. The body is YAML, JSON or empty;
// that of a PATCH is a merge patch.
func (s *Server) Do(method, path, body string) (int, string) {
	s.t.Helper()
	if body != "" {
		data, err := yaml.YAMLToJSON([]byte(body))
		must(s.t, err)
		body = string(data)
	}
	code, answer, err := s.request(method, s.URL+path, body)
	must(s.t, err)
	return code, answer
}

func (s *Server) request(method, url, body string) (int, string, error) {
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := s.client.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(answer), err
}

func (s *Server) answers(url string) error {
	code, answer, err := s.request(http.MethodGet, url, "")
	if err == nil && code != http.StatusOK {
		return fmt.Errorf("%s answers %d: %s", url, code, answer)
	}
	return err
}

// Kubectl runs kubectl as the administrator and returns both of its outputs, which an error contains too.
func (s *Server) Kubectl(stdin string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cmd := s.command(ctx, "kubectl", append([]string{"--kubeconfig=" + s.Admin, "--cache-dir=" + s.path("kubectl")}, args...)...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("kubectl %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return string(out), err
}

// Apply creates or updates the objects of a YAML text with kubectl. Do is much faster.
func (s *Server) Apply(objects string) {
	s.t.Helper()
	_, err := s.Kubectl(objects, "apply", "--server-side", "--force-conflicts", "-f", "-")
	must(s.t, err)
}

func (s *Server) command(ctx context.Context, name string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, "nsenter", append([]string{"--net=" + s.options.Netns, Program(name)}, args...)...)
}
