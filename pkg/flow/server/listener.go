package server

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/weirnet/weir/pkg/flow/transport"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/util/wait"
)

// Codes of warnings.
const (
	codeObserver    = "observer"
	codeCertificate = "observer-certificate"
)

const (
	retry        = 5 * time.Second // after an address could not be used
	expiryNotice = 30 * 24 * time.Hour
)

// Listener keeps one address served.
type Listener struct {
	Setting      string // that holds the address
	Listen       func() (net.Listener, error)
	Certificates transport.Certificates // empty: no TLS
	Warnings     *health.Registry
	Log          *slog.Logger
}

// Open tries to listen, and returns the function that serves until its context ends. While
// the address cannot be used, a warning stands and that function tries again.
func (l Listener) Open(h http.Handler) func(context.Context) error {
	socket, err := l.Listen()
	return func(ctx context.Context) error {
		for ; ; socket, err = l.Listen() {
			if err == nil {
				l.Warnings.Clear(codeObserver, l.Setting)
				if err = transport.Serve(ctx, socket, l.Certificates, h, l.Log); err == nil {
					return nil
				}
			}
			l.Warnings.Set(health.Warning{
				Code: codeObserver, Subject: l.Setting, Text: fmt.Sprintf("no flows are served at the address of %s: %v", l.Setting, err),
				Next: "free the address, or give another one and restart the agent",
			})
			if !wait.Sleep(ctx, retry) {
				return nil
			}
		}
	}
}

// CheckCertificate sets a warning if the certificate cannot be used or expires within 30 days,
// and clears it otherwise. A short-lived certificate gets it in the last quarter of its life.
func (l Listener) CheckCertificate(now time.Time) {
	w := health.Warning{Code: codeCertificate, Next: fmt.Sprintf("renew ca.crt, tls.crt and tls.key in %s; the agent needs no restart", l.Certificates)}
	switch leaf, err := l.Certificates.Leaf(); {
	case err != nil:
		w.Text = "no relay can read the flows of this node: " + err.Error()
	case leaf.NotAfter.Sub(now) < min(expiryNotice, leaf.NotAfter.Sub(leaf.NotBefore)/4):
		w.Text = "the certificate for the flows of this node is valid only until " + leaf.NotAfter.UTC().Format(time.RFC3339)
	default:
		l.Warnings.Clear(codeCertificate, "")
		return
	}
	l.Warnings.Set(w)
}
