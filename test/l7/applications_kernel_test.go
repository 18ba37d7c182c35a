package l7

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cgi"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestRealApplicationsDoNotNoticeTheProxy(t *testing.T) {
	l := startNamesLab(t, testutils.Kernel(t, testutils.Tool("ip"), testutils.Tool("dnsmasq"), testutils.Tool("apache2"),
		testutils.Tool("npm"), testutils.Tool("git"), testutils.Tool("curl"), testutils.File("/usr/lib/python3/dist-packages/boto3")))
	server, files := l.dns.Addresses[0], t.TempDir()
	sh(t, l.Node(), `cd %s; git init -q --bare -b main repo; git -C repo config http.receivepack true
		mkdir package; echo '{"name": "@acme/pkg", "version": "1.0.0"}' >package/package.json; tar czf pkg.tgz package`, files)
	serveApplications(t, l, files)
	startConfigured(t, l.dns.Netns, "applications/apache2", server, "apache2 -X -d . -f config")
	eventually(t, func() error {
		c, err := dial(l.neighbour.Netns, "tcp", at(l.dns, 0, 3128))
		if err != nil {
			return err
		}
		return c.Close()
	})

	for _, rules := range []string{`{}`, `{path: "/(npm|git|bucket)/.*"}, {method: CONNECT, host: "127.0.0.1:9000"}`} {
		l.apply(strings.Replace(nameRules, "  egress:\n", `  egress:
  - toEndpoints: [{matchLabels: {pod: dns}}]
    toPorts: [{ports: [{port: "9000", protocol: TCP}, {port: "3128", protocol: TCP}], rules: {http: [`+rules+"]}}]\n", 1))
		for name, script := range map[string]string{
			"the proxy is in the way": `curl -si -H Content_Length:0 $URL | grep weir-proxy`,
			"npm": `cd; npm install --registry $URL/npm/ --no-audit --no-update-notifier --fetch-retries=0 --prefix . @acme/pkg
				test -e node_modules/@acme/pkg/package.json`,
			"git": `cd; git init -b main a; head -c 3000000 /dev/urandom >a/data; git -C a add .; git -C a -c user.name=a -c user.email=a@a.test commit -m a
				git -C a push -f $URL/git/repo main; git clone $URL/git/repo b; cmp a/data b/data`,
			"S3":            `AWS_EC2_METADATA_DISABLED=true /usr/bin/python3 testdata/applications/s3.py $URL`,
			"forward proxy": `for way in --no-proxytunnel --proxytunnel; do curl -fsS $way -x $SERVER:3128 http://127.0.0.1:9000/npm/pkg.tgz | tar tz; done`,
		} {
			t.Run(name, func(t *testing.T) {
				t.Log("under", rules)
				sh(t, l.client.Netns, `env -i PATH="$PATH" HOME=%s SERVER=%s URL=http://%[2]s:9000 timeout 120 sh -ec '%s'`, t.TempDir(), server, script)
			})
		}
	}
}

// serveApplications serves a registry of npm, git's own backend and a bucket on port 9000.
func serveApplications(t *testing.T, l *namesLab, files string) {
	program, err := exec.LookPath("git")
	require.NoError(t, err)
	git := &cgi.Handler{Path: program, Args: []string{"http-backend"}, Root: "/git", Env: []string{"GIT_PROJECT_ROOT=" + files, "GIT_HTTP_EXPORT_ALL=1"}}
	var objects sync.Map
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch object, stored := objects.Load(r.URL.Path); {
		case strings.EqualFold(r.RequestURI, "/npm/@acme%2fpkg"):
			_, _ = fmt.Fprintf(w, `{"name": "@acme/pkg", "versions": {"1.0.0": {"version": "1.0.0", "dist": {"tarball": "http://%s/npm/pkg.tgz"}}}}`, r.Host)
		case r.RequestURI == "/npm/pkg.tgz":
			http.ServeFile(w, r, files+"/pkg.tgz")
		case strings.HasPrefix(r.RequestURI, "/git/"):
			r.TransferEncoding = nil // package cgi refuses chunks, but git reads to the end
			git.ServeHTTP(w, r)
		case !hasSignature(r):
			http.Error(w, "<Error><Code>SignatureDoesNotMatch</Code></Error>", http.StatusForbidden)
		case r.Method == http.MethodPut:
			body, _ := io.ReadAll(r.Body)
			objects.Store(r.URL.Path, [2]string{r.Header.Get("x-amz-meta-owner"), string(body)})
		case stored:
			w.Header()["x-amz-meta-owner"] = []string{object.([2]string)[0]}
			_, _ = io.WriteString(w, object.([2]string)[1])
		}
	})}
	var listener net.Listener
	require.NoError(t, l.dns.Netns.Do(func() error { listener, err = net.Listen("tcp4", ":9000"); return err }))
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
}

// hasSignature checks Signature Version 4 of a request without a query, for the key "secret".
func hasSignature(r *http.Request) bool {
	parts := regexp.MustCompile(`Credential=id/(\S+), SignedHeaders=(\S+), Signature=(\S+)`).FindStringSubmatch(r.Header.Get("Authorization"))
	if parts == nil {
		return false
	}
	scope, names, signature := parts[1], parts[2], parts[3]
	r.Header.Set("Host", r.Host)
	canonical := r.Method + "\n" + r.RequestURI + "\n\n"
	for name := range strings.SplitSeq(names, ";") {
		canonical += name + ":" + r.Header.Get(name) + "\n"
	}
	canonical += "\n" + names + "\n" + r.Header.Get("X-Amz-Content-Sha256")
	signed := fmt.Sprintf("AWS4-HMAC-SHA256\n%s\n%s\n%x", r.Header.Get("X-Amz-Date"), scope, sha256.Sum256([]byte(canonical)))
	key := []byte("AWS4secret")
	for _, text := range append(strings.Split(scope, "/"), signed) {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(text))
		key = mac.Sum(nil)
	}
	return fmt.Sprintf("%x", key) == signature
}
