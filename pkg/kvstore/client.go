package kvstore

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	etcd "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"

	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/store"
)

// callTimeout limits a call to etcd that has no caller with a limit.
const callTimeout = 5 * time.Second

// Access says how to reach etcd.
type Access struct {
	Endpoints    []string // URLs
	Certificates string   // folder with ca.crt, tls.crt and tls.key
	Cluster      string   // part of all keys; empty: default
	// Dial opens the connections; nil: the usual dialer.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Validate checks the endpoints. Its errors name the settings etcd-endpoints and etcd-certificates.
func (a Access) Validate() error {
	if len(a.Endpoints) == 0 {
		return errors.New("etcd-endpoints: none is given; give URLs such as https://192.0.2.1:2379")
	}
	for _, text := range a.Endpoints {
		u, err := url.Parse(text)
		if err != nil || !(u.Scheme == "unix" && u.Path != "" || (u.Scheme == "http" || u.Scheme == "https") && u.Port() != "") {
			return fmt.Errorf("etcd-endpoints: %q is no URL of etcd; give https://HOST:PORT or unix:///PATH", text)
		}
		switch addr, _ := netip.ParseAddr(u.Hostname()); {
		case u.Scheme == "https" && a.Certificates == "":
			return fmt.Errorf("etcd-certificates: %s needs them; give a folder with ca.crt, tls.crt and tls.key", text)
		case u.Scheme != "https" && a.Certificates != "":
			return fmt.Errorf("etcd-endpoints: %s does not use the certificates; give https://HOST:PORT", text)
		case u.Scheme == "http" && !addr.IsLoopback():
			return fmt.Errorf("etcd-endpoints: %s has no TLS and is no loopback address; give https://HOST:PORT and etcd-certificates", text)
		}
	}
	return nil
}

// connect returns a client without waiting for etcd.
func (a Access) connect() (*etcd.Client, error) {
	if err := a.Validate(); err != nil {
		return nil, err
	}
	retries := backoff.DefaultConfig
	retries.BaseDelay, retries.MaxDelay = 100*time.Millisecond, 2*time.Second
	cfg := etcd.Config{
		Endpoints: a.Endpoints, Logger: zap.NewNop(), DialKeepAliveTime: 30 * time.Second, DialKeepAliveTimeout: 10 * time.Second,
		DialOptions: []grpc.DialOption{grpc.WithConnectParams(grpc.ConnectParams{Backoff: retries, MinConnectTimeout: callTimeout}), grpc.WithNoProxy()},
	}
	if a.Dial != nil {
		cfg.DialOptions = append(cfg.DialOptions, grpc.WithContextDialer(a.dial))
	}
	if a.Certificates != "" {
		var err error
		if cfg.TLS, err = readTLS(a.Certificates); err != nil {
			return nil, fmt.Errorf("etcd-certificates: %w; give a folder with ca.crt, tls.crt and tls.key", err)
		}
	}
	return etcd.New(cfg)
}

// dial opens an address as gRPC writes it: HOST:PORT or unix://PATH.
func (a Access) dial(ctx context.Context, address string) (net.Conn, error) {
	if path, ok := strings.CutPrefix(address, "unix://"); ok {
		return a.Dial(ctx, "unix", path)
	}
	return a.Dial(ctx, "tcp", address)
}

// readTLS reads the authority once, and the client's certificate again for each connection.
func readTLS(dir string) (*tls.Config, error) {
	text, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	if err != nil {
		return nil, err
	}
	trusted := x509.NewCertPool()
	if !trusted.AppendCertsFromPEM(text) {
		return nil, errors.New("ca.crt holds no certificate in PEM format")
	}
	own := func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key"))
		return &pair, err
	}
	_, err = own(nil)
	return &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: trusted, GetClientCertificate: own}, err
}

// keys is the prefix of the keys of a cluster. Without a last part, a method returns the
// prefix of all keys of its kind.
type keys string

func (a Access) keys() keys {
	return keys("weir/v1/" + url.PathEscape(cmp.Or(a.Cluster, "default")) + "/")
}

func (k keys) state() string             { return string(k) + "state/" }
func (k keys) epoch() string             { return k.state() + "epoch" }
func (k keys) numbers() string           { return k.state() + "number/" }
func (k keys) endpoints() string         { return k.state() + "endpoint/" }
func (k keys) labels(name string) string { return string(k) + "labels/" + name }
func (k keys) uses() string              { return string(k) + "use/" }
func (k keys) heartbeat() string         { return string(k) + "heartbeat" }

func (k keys) number(id identity.NumericIdentity) string { return k.numbers() + digits(id) }
func (k keys) users(id identity.NumericIdentity) string  { return k.uses() + digits(id) + "/" }
func (k keys) rest(id identity.NumericIdentity) string   { return string(k) + "rest/" + digits(id) }
func (k keys) ofNode(node string) string                 { return k.endpoints() + url.PathEscape(node) + "/" }
func (k keys) endpoint(e store.Key) string               { return k.ofNode(e.Node) + e.Address.String() }

func digits(id identity.NumericIdentity) string { return strconv.FormatUint(uint64(id), 10) }

// parseNumber returns 0 for a text that is not the usual form of a shareable number.
func parseNumber(text string) identity.NumericIdentity {
	n, _ := strconv.ParseUint(text, 10, 32)
	if id := identity.NumericIdentity(n); store.Shareable(id) && digits(id) == text {
		return id
	}
	return 0
}

// parseEndpoint reads the key of an endpoint.
func (k keys) parseEndpoint(key string) (e store.Key, ok bool) {
	node, addr, _ := strings.Cut(strings.TrimPrefix(key, k.endpoints()), "/")
	e.Node, _ = url.PathUnescape(node)
	e.Address, _ = netip.ParseAddr(addr)
	return e, e.Address.IsValid() && k.endpoint(e) == key
}
