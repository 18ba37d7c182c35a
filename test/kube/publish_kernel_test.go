//go:build kube

package kube

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/version"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

func TestPublishedChartMakesTheKubeletPullTheImage(t *testing.T) {
	const registry = "127.0.0.1:5000"
	c := startCluster(t, "ipv4,ipv6", true, extras{images: "LICENSE"}) // no archive
	apiserver.Run(t, c.command(t.Context(), `exec "$(install/tool.sh crane)" registry serve --address `+registry), filepath.Join(c.reports, "registry.log"))
	c.eventually("curl --fail http://" + registry + "/v2/")
	c.env = append(c.env, "REGISTRY="+registry+"/team", "PLAIN_HTTP=1", "PLATFORMS=linux-"+runtime.GOARCH)
	c.must(`set -o pipefail; make publish | tee /dev/stderr | sed -n 's/^install it with: //p' | sh
		kubectl -n kube-system rollout status daemonset/weir`)
	assert.Contains(t, c.must("kubectl -n kube-system get events --field-selector reason=Pulled"), `Successfully pulled image "`+registry+"/team/weir:"+version.Release)
	c.checkPods()
	assert.Contains(t, c.must("kubectl -n kube-system exec daemonset/weir -- grep ==== /usr/share/doc/weir/THIRD_PARTY_LICENSES"), "github.com/cilium/ebpf@")
	c.uninstall()
}

// startPickyRegistry starts one on loopback that has only some repositories, and returns its address.
func startPickyRegistry(t *testing.T, repositories string) string {
	unused := httptest.NewServer(nil)
	unused.Close()
	backend := &url.URL{Scheme: "http", Host: unused.Listener.Addr().String()}

	crane, err := exec.Command("../../install/tool.sh", "crane").Output()
	require.NoError(t, err)
	serve := exec.Command(strings.TrimSpace(string(crane)), "registry", "serve", "--address", backend.Host)
	apiserver.Run(t, serve, filepath.Join(t.TempDir(), "registry.log"))
	require.Eventually(t, func() bool { return exec.Command("curl", "--noproxy", "*", backend.String()).Run() == nil }, time.Minute, 50*time.Millisecond)

	known := regexp.MustCompile(`^/v2/($|team/(` + repositories + `)/(blobs|manifests)/)`)
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if known.MatchString(r.URL.Path) {
			httputil.NewSingleHostReverseProxy(backend).ServeHTTP(w, r)
		} else {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	t.Cleanup(front.Close)
	return front.Listener.Addr().String()
}

// It publishes the files of "make release".
func TestPublishingCopesWithRegistriesThatRefusePaths(t *testing.T) {
	publish := func(repositories string) (registry, output string, err error) {
		registry = startPickyRegistry(t, repositories) + "/team"
		cmd := exec.CommandContext(t.Context(), "../../install/publish.sh", registry, version.Release, "../../build/release")
		cmd.Env = append(cmd.Environ(), "PLAIN_HTTP=1", "REGISTRY_PASSWORD=", "DOCKER_CONFIG="+t.TempDir())
		out, err := cmd.CombinedOutput()
		return registry, string(out), err
	}

	for chart, repositories := range map[string]string{"charts/weir": ".*", "weir-chart": "[^/]*"} {
		registry, out, err := publish(repositories)
		require.NoError(t, err, out)
		reference := "oci://" + registry + "/" + chart
		assert.Contains(t, out, "install it with: helm install weir "+reference+" ")

		rendered := box.Must(t, exec.Command(apiserver.Program("helm"), "template", "weir", reference, "--version", version.Release, "--plain-http"))
		assert.Contains(t, rendered, registry+"/weir:"+version.Release)
	}

	registry, out, err := publish("weir")
	assert.Error(t, err)
	assert.Contains(t, out, "needs the repositories "+registry+"/weir and "+registry+"/charts/weir beforehand")
}
