//go:build linux

package ui

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/testutils"
)

const (
	ownAddress   = "10.244.0.2"
	proxyAddress = "10.244.0.7"
	host         = "ops.example.com"
)

var page = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "flows") })

// cluster is a guard, and an API server with the pod auth/proxy. test/kube has the real one.
type cluster struct {
	guard  *guard
	pod    corev1.Pod
	broken map[string]bool // namespaces whose pods cannot be listed
	silent bool
	lists  int
	log    strings.Builder
}

func newCluster(t *testing.T, allowFrom string) *cluster {
	entries, err := k8s.ParseIngressPods(allowFrom)
	require.NoError(t, err)

	c := &cluster{}
	c.pod.ObjectMeta = metav1.ObjectMeta{Namespace: "auth", Name: "proxy", Labels: map[string]string{"app": "login"}}
	c.pod.Status = corev1.PodStatus{
		Phase:      corev1.PodRunning,
		Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}},
		PodIPs:     []corev1.PodIP{{IP: proxyAddress}, {IP: "fd00:244::7"}},
	}
	c.guard = newGuard(page, Access{AllowFrom: entries, Pods: c.list, Hosts: []string{host}, Log: slog.New(slog.NewTextHandler(&c.log, nil))})
	return c
}

func (c *cluster) list(ctx context.Context, namespace, selector, name string) ([]corev1.Pod, error) {
	c.lists++
	if c.silent {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if c.broken[namespace] {
		return nil, errors.New("forbidden")
	}

	wanted, err := labels.Parse(selector)
	if err != nil || namespace != c.pod.Namespace || !wanted.Matches(labels.Set(c.pod.Labels)) || (name != "" && name != c.pod.Name) {
		return nil, err
	}
	return []corev1.Pod{c.pod}, nil
}

// ends is a connection that has only addresses.
type ends struct {
	net.Conn
	from, to string
}

func tcpAddr(text string) net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(text), 8080))
}

func (e ends) RemoteAddr() net.Addr { return tcpAddr(e.from) }
func (e ends) LocalAddr() net.Addr  { return tcpAddr(e.to) }

// connect returns a function that sends a request on one connection, and returns its status.
func (c *cluster) connect(from, to string) func(host string) int {
	ctx := withConnection(context.Background(), ends{from: from, to: to})
	return func(host string) int {
		r := httptest.NewRequestWithContext(ctx, "GET", "/", nil)
		r.Host = host
		r.Header.Set("X-Forwarded-For", proxyAddress)
		r.Header.Set("X-Real-IP", "127.0.0.1")
		r.Header.Set("X-Forwarded-Host", "localhost")

		w := httptest.NewRecorder()
		c.guard.ServeHTTP(w, r)
		if strings.Contains(w.Body.String(), "flows") {
			return http.StatusOK
		}
		return w.Code
	}
}

func (c *cluster) get(from string) int { return c.connect(from, ownAddress)(host) }

func TestOnlySelectedPodsAndPortForwardsAreAdmitted(t *testing.T) {
	for _, tc := range []struct {
		name, from, to, host string
		want                 int
	}{
		{name: "the proxy", from: proxyAddress, to: ownAddress, host: host, want: 200},
		{name: "the proxy on a socket of both families", from: "::ffff:" + proxyAddress, to: ownAddress, host: host, want: 200},
		{name: "the proxy's second address", from: "fd00:244::7", to: "fd00:244::2", host: host, want: 200},
		{name: "another spelling of the host", from: proxyAddress, to: ownAddress, host: "OPS.example.com.:443", want: 200},
		{name: "a proxy that sends the pod's address as the host", from: proxyAddress, to: ownAddress, host: "[fd00:244::2]:8080", want: 200},
		{name: "a foreign name through the proxy", from: proxyAddress, to: ownAddress, host: host + ".example.net", want: 403},
		{name: "a stranger", from: "10.244.0.8", to: ownAddress, host: host, want: 403},
		{name: "a stranger that asks for localhost", from: "10.244.0.8", to: ownAddress, host: "localhost", want: 403},
		{name: "a stranger through the sidecar of a mesh", from: "127.0.0.6", to: ownAddress, host: "localhost", want: 403},
		{name: "a port-forward", from: "127.0.0.1", to: "127.0.0.1", host: "localhost:8080", want: 200},
		{name: "a port-forward by IPv6", from: "::1", to: "::1", host: "127.0.0.1:8080", want: 200},
		{name: "a foreign name through a port-forward", from: "127.0.0.1", to: "127.0.0.1", host: "localhost.example.net", want: 403},
	} {
		t.Run(tc.name, func(t *testing.T) {
			assert.Equal(t, tc.want, newCluster(t, "auth/app=login").connect(tc.from, tc.to)(tc.host))
		})
	}
}

func TestWithoutEntriesNoPodIsAdmittedOrLookedUp(t *testing.T) {
	c := newCluster(t, "")
	assert.Equal(t, 403, c.get(proxyAddress))
	assert.Zero(t, c.lists)
}

func TestTheAddressOfAFormerProxyAdmitsNobody(t *testing.T) {
	for name, change := range map[string]func(*corev1.Pod){
		"it is gone":               func(p *corev1.Pod) { *p = corev1.Pod{} },
		"it is being deleted":      func(p *corev1.Pod) { p.DeletionTimestamp = &metav1.Time{} },
		"it was evicted":           func(p *corev1.Pod) { p.Status.Phase = corev1.PodFailed },
		"its node is lost":         func(p *corev1.Pod) { p.Status.Conditions[0].Status = corev1.ConditionFalse },
		"it has another address":   func(p *corev1.Pod) { p.Status.PodIPs[0].IP = "10.244.0.9" },
		"it has lost its label":    func(p *corev1.Pod) { p.Labels = nil },
		"the address is of a node": func(p *corev1.Pod) { p.Spec.HostNetwork = true },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, "auth/app=login")
				open := c.connect(proxyAddress, ownAddress)
				require.Equal(t, 200, open(host))

				change(&c.pod)
				assert.Equal(t, 403, c.get(proxyAddress), "a new connection")
				time.Sleep(recheckInterval)
				assert.Equal(t, 403, open(host), "the open connection")
			})
		})
	}
}

func TestANewProxyIsAdmittedAtItsFirstRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "auth/app=login")
		require.Equal(t, 200, c.get(proxyAddress))

		c.pod.Name = "successor"
		assert.Equal(t, 200, c.get(proxyAddress))
		c.pod.Status.PodIPs[0].IP = "10.244.0.9"
		assert.Equal(t, 200, c.get("10.244.0.9"))
	})
}

func TestWithoutAnAnswerOfTheAPIServerOnlyAPortForwardWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "auth/app=login")
		require.Equal(t, 200, c.get(proxyAddress))

		c.silent = true
		assert.Equal(t, 503, c.get(proxyAddress))
		assert.Equal(t, 503, c.get("10.244.0.8"))
		assert.Equal(t, 200, c.connect("127.0.0.1", "127.0.0.1")("localhost"))

		c.silent = false
		assert.Equal(t, 200, c.get(proxyAddress))
	})
}

func TestAClientThatHasLeftIsNotLoggedAsAFaultOfTheAPIServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "auth/app=login")
		require.Equal(t, 200, c.get(proxyAddress))

		c.silent = true
		ctx, leave := context.WithCancel(withConnection(t.Context(), ends{from: proxyAddress, to: ownAddress}))
		leave()
		w := httptest.NewRecorder()
		c.guard.ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", "http://"+host, nil))
		assert.Equal(t, 503, w.Code)
		assert.Empty(t, c.log.String())
	})
}

func TestAnEntryThatAdmitsNobodyIsLoggedOnceAndLeavesTheOthersWorking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "gone/app=login,auth/app=typo,auth/app=login")
		c.broken = map[string]bool{"gone": true}
		assert.Equal(t, 200, c.get(proxyAddress))

		c.pod.Spec.HostNetwork = true
		assert.Equal(t, 503, c.get(proxyAddress))
		for _, want := range []string{`reason="list the pods of gone/app=login: forbidden`, "auth/app=typo selects no ready pod", "use ui.tlsSecret"} {
			assert.Equal(t, 1, strings.Count(c.log.String(), want), "%s in:\n%s", want, &c.log)
		}
	})
}

func TestManyStrangersCauseFewListsAndLogLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "auth/app=login")
		require.Equal(t, 200, c.get(proxyAddress))

		var strangers sync.WaitGroup
		for range 100 {
			strangers.Go(func() { assert.Equal(t, 403, c.get("10.244.0.8")) })
		}
		strangers.Wait()
		assert.Equal(t, 2, c.lists)
		assert.Equal(t, 1, strings.Count(c.log.String(), "Refused"))
	})
}

// nodeListener makes its connections seem to come from a node.
type nodeListener struct{ net.Listener }

func (l nodeListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return ends{conn, "192.0.2.2", ownAddress}, err
}

func TestAProxyOnANodeNeedsACertificateOfTheAuthority(t *testing.T) {
	dir := testutils.Certificates(t, t.TempDir(), "weir-ui")
	own, err := readTLS(dir)
	require.NoError(t, err)
	foreign, err := readTLS(testutils.Certificates(t, t.TempDir(), "weir-ui"))
	require.NoError(t, err)

	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() {
		log := slog.New(slog.DiscardHandler)
		assert.NoError(t, Serve(t.Context(), page, Access{Log: log}, RequireCertificate(nodeListener{l}, dir, log)))
	})

	get := func(certificates []tls.Certificate) error {
		config := &tls.Config{RootCAs: own.ClientCAs, ServerName: "weir-ui", Certificates: certificates}
		client := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
		response, err := client.Get("https://" + l.Addr().String())
		if err != nil {
			return err
		}
		assert.Equal(t, 200, response.StatusCode)
		return response.Body.Close()
	}
	assert.NoError(t, get(own.Certificates))
	assert.Error(t, get(foreign.Certificates))
	assert.Error(t, get(nil))
}
