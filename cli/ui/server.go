package ui

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/weirnet/weir/pkg/policy/k8s"
)

// Access says who may use the page.
type Access struct {
	AllowFrom []k8s.IngressPods
	Pods      PodLister
	Hosts     []string // DNS names in lower case, under which the proxies ask for the page
	Log       *slog.Logger
}

// Serve answers on the listeners until ctx ends or one of them fails, and closes them. It returns nil if ctx has ended.
func Serve(ctx context.Context, page http.Handler, c Access, listeners ...net.Listener) error {
	g := newGuard(page, c)
	server := &http.Server{
		Handler:           g,
		ConnContext:       withConnection,
		ReadHeaderTimeout: 10 * time.Second,
		ReadTimeout:       time.Minute,
		WriteTimeout:      2 * time.Minute,
		IdleTimeout:       11 * time.Minute, // longer than that of proxies, which would send a request into a closing connection
		MaxHeaderBytes:    128 << 10,        // the cookies of a login are large
		ErrorLog:          slog.NewLogLogger(c.Log.Handler(), slog.LevelDebug),
	}
	defer func() { _ = server.Close() }()

	failed := make(chan error, len(listeners))
	for _, l := range listeners {
		c.Log.Info("Serving the web UI", "address", l.Addr().String())
		go func() { failed <- server.Serve(l) }()
	}
	g.pods.listAfter(ctx, time.Now()) // it logs wrong entries before anybody is refused

	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		return nil
	}
}

func newGuard(page http.Handler, c Access) *guard {
	return &guard{
		page:  page,
		pods:  &selectedPods{entries: c.AllowFrom, list: c.Pods, log: c.Log, turn: make(chan struct{}, 1)},
		hosts: c.Hosts,
		log:   c.Log,
	}
}

// RequireCertificate makes a listener speak mutual TLS. The folder has ca.crt, tls.crt and tls.key. It is read for each
// connection, so a renewal needs no restart.
func RequireCertificate(l net.Listener, dir string, log *slog.Logger) net.Listener {
	var failing atomic.Bool
	read := func(*tls.ClientHelloInfo) (*tls.Config, error) {
		config, err := readTLS(dir)
		failed := failing.Swap(err != nil)
		if err != nil && !failed {
			log.Warn("The TLS port admits nobody; check the Secret that ui.tlsSecret names", "error", err)
		}
		return config, err
	}

	_, _ = read(nil) // for the warning; the Secret may come later
	return tls.NewListener(l, &tls.Config{GetConfigForClient: read})
}

func readTLS(dir string) (*tls.Config, error) {
	own, err := tls.LoadX509KeyPair(filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key"))
	if err != nil {
		return nil, fmt.Errorf("read tls.crt and tls.key: %w", err)
	}
	text, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	if err != nil {
		return nil, fmt.Errorf("read the certificate authority: %w", err)
	}
	authority := x509.NewCertPool()
	if !authority.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("ca.crt in %s holds no certificate in PEM format", dir)
	}

	return &tls.Config{
		MinVersion:             tls.VersionTLS12, // the most that some proxies offer to a backend by default
		Certificates:           []tls.Certificate{own},
		ClientAuth:             tls.RequireAndVerifyClientCert,
		ClientCAs:              authority,
		SessionTicketsDisabled: true,
	}, nil
}
