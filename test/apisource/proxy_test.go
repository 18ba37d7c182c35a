package apisource

import (
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/cli/lab"
)

// proxy offers the API server in a namespace with the credentials of cfg, and returns the path of a kubeconfig for that.
func (c *cluster) proxy(ns lab.Netns, cfg *rest.Config, inspect func(*http.Response) error) string {
	forwarder := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: serverAddr})
	forwarder.ModifyResponse, forwarder.ErrorLog = inspect, log.New(io.Discard, "", 0)
	var err error
	forwarder.Transport, err = rest.TransportFor(cfg)
	require.NoError(c.t, err)

	var l net.Listener
	require.NoError(c.t, ns.Do(func() (err error) { l, err = net.Listen("tcp", "127.0.0.1:0"); return err }))
	server := &http.Server{Handler: forwarder, ReadHeaderTimeout: patience}
	go func() { _ = server.Serve(l) }()
	c.t.Cleanup(func() { _ = server.Close() })

	file := filepath.Join(c.t.TempDir(), "kubeconfig")
	require.NoError(c.t, os.WriteFile(file, fmt.Appendf(nil, `{apiVersion: v1, kind: Config, current-context: c,
  contexts: [{name: c, context: {cluster: c}}], clusters: [{name: c, cluster: {server: "http://%s"}}]}`, l.Addr()), 0o600))
	return file
}
