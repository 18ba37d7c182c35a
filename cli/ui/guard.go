package ui

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// recheckInterval is how long a pod keeps an open connection after it has lost its labels, or the API server is gone.
	recheckInterval = 5 * time.Second
	logInterval     = 10 * time.Second // between two logged refusals
)

// guard passes the admitted requests to the page.
type guard struct {
	page  http.Handler
	pods  *selectedPods
	hosts []string
	log   *slog.Logger

	logged atomic.Pointer[time.Time]
}

// guardedConnection is what the guard knows of the client of a TCP connection.
type guardedConnection struct {
	peer      netip.Addr
	loopback  bool
	confirmed atomic.Pointer[time.Time] // when the API server last named the peer
}

type connectionKey struct{}

// withConnection is the ConnContext of the server.
func withConnection(ctx context.Context, conn net.Conn) context.Context {
	peer, local := addressOf(conn.RemoteAddr()), addressOf(conn.LocalAddr())
	// The sidecar of a service mesh passes strangers on from a loopback address, but to the pod's address.
	return context.WithValue(ctx, connectionKey{}, &guardedConnection{peer: peer, loopback: peer.IsLoopback() && local.IsLoopback()})
}

func addressOf(end net.Addr) netip.Addr {
	tcp, _ := end.(*net.TCPAddr) // nil has the invalid address, which nobody owns
	return tcp.AddrPort().Addr().Unmap()
}

func (g *guard) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	conn := r.Context().Value(connectionKey{}).(*guardedConnection)
	admitted, err := g.admits(r, conn)
	switch {
	case err != nil && r.Context().Err() != nil:
		refuse(w, http.StatusServiceUnavailable, "The request was cancelled.") // the API server is not to blame
	case err != nil:
		g.logRefusal("peer", conn.peer, "error", err)
		refuse(w, http.StatusServiceUnavailable, "Weir's UI cannot ask the API server who you are, so it stays closed; see its log.")
	case !admitted:
		g.logRefusal("peer", conn.peer)
		refuse(w, http.StatusForbidden, fmt.Sprintf("%s is not the address of a ready pod that the chart value ui.allowFrom selects. "+
			"A proxy in the host's network or behind NAT needs ui.tlsSecret.", conn.peer))
	case !g.servesHost(r.Host, conn):
		g.logRefusal("peer", conn.peer, "host", fmt.Sprintf("%.300s", r.Host))
		refuse(w, http.StatusForbidden, "Weir's UI is not served under this host name. Add the name to the chart value ui.hosts; "+
			"with a port-forward, use localhost.")
	default:
		g.page.ServeHTTP(w, r)
	}
}

func (g *guard) admits(r *http.Request, conn *guardedConnection) (bool, error) {
	if conn.loopback || (r.TLS != nil && len(r.TLS.VerifiedChains) > 0) {
		return true, nil
	}
	if at := conn.confirmed.Load(); at != nil && time.Since(*at) < recheckInterval {
		return true, nil
	}

	asked := time.Now()
	owns, err := g.pods.owns(r.Context(), conn.peer)
	if owns {
		conn.confirmed.Store(&asked)
	}
	return owns, err
}

// servesHost keeps out the scripts of a foreign site whose name was pointed at the proxy or at a port-forward.
// No such site can have an address or localhost as its name.
func (g *guard) servesHost(header string, conn *guardedConnection) bool {
	name := strings.ToLower((&url.URL{Host: header}).Hostname())
	name = strings.TrimSuffix(name, ".")
	if _, err := netip.ParseAddr(name); err == nil || name == "localhost" {
		return true
	}
	return !conn.loopback && slices.Contains(g.hosts, name)
}

func refuse(w http.ResponseWriter, status int, text string) {
	w.Header().Set("Connection", "close")
	w.Header().Set("Cache-Control", "no-store")
	http.Error(w, text, status)
}

// logRefusal leaves most refusals out, because anybody can cause them.
func (g *guard) logRefusal(details ...any) {
	now := time.Now()
	last := g.logged.Load()
	if last != nil && now.Sub(*last) < logInterval {
		return
	}
	if g.logged.CompareAndSwap(last, &now) {
		g.log.Warn("Refused a request", details...)
	}
}
