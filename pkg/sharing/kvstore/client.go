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
	"github.com/weirnet/weir/pkg/sharing/store"
)

// callTimeout limits a call to etcd that has no caller with a limit.
const callTimeout = 5 * time.Second

// Access says how to reach etcd.
type Access store.Etcd

// connect returns a client without waiting for etcd.
func (a Access) connect() (*etcd.Client, error) {
	if err := store.Etcd(a).Validate(); err != nil {
		return nil, err
	}
	retries := backoff.DefaultConfig
	retries.BaseDelay, retries.MaxDelay = 100*time.Millisecond, 2*time.Second
	cfg := etcd.Config{
		Endpoints: a.Endpoints, Logger: zap.NewNop(), DialKeepAliveTime: 30 * time.Second, DialKeepAliveTimeout: 10 * time.Second,
		DialOptions: []grpc.DialOption{grpc.WithConnectParams(grpc.ConnectParams{Backoff: retries, MinConnectTimeout: callTimeout}), grpc.WithContextDialer(a.dial)},
	}
	if a.Certificates != "" {
		var err error
		if cfg.TLS, err = readTLS(a.Certificates); err != nil {
			return nil, fmt.Errorf("etcd-certificates: %w; give a folder with ca.crt, tls.crt and tls.key", err)
		}
	}
	return etcd.New(cfg)
}

// dial uses no HTTP proxy.
func (a Access) dial(ctx context.Context, address string) (net.Conn, error) {
	var plain net.Dialer
	if path, is := strings.CutPrefix(address, "unix://"); is {
		return plain.DialContext(ctx, "unix", path)
	}
	if a.Dial != nil {
		return a.Dial(ctx, "tcp", address)
	}
	return plain.DialContext(ctx, "tcp", address)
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
	return e, e.Node != "" && e.Address.IsValid() && k.endpoint(e) == key
}
