package importer

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/mesh/meshapi"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/pkg/version"
)

// contact is the state of the connection to a peer.
type contact struct {
	since   time.Time // of the last contact, or else of the start
	reached bool      // by this leader
	problem string    // of the last attempt
}

// access is all that a Secret and a WeirPeer can say about a connection. So a Secret can name no
// program and no file.
type access struct {
	servers   string // separated by commas
	token, ca string
}

// session has the watches of a peer under one access.
type session struct {
	access
	client *k8s.Client
	stop   func()
}

// read keeps the peer's tables up to date, and notes each contact, until ctx ends.
func (p *peer) read(ctx context.Context) {
	s := session{stop: func() {}}
	defer func() { s.stop() }()
	for ctx.Err() == nil {
		err := p.renew(ctx, &s)
		if err == nil {
			err = p.check(ctx, s)
		}

		pause := p.cfg.checkEvery
		p.mu.Lock()
		switch {
		case err == nil:
			p.contact = contact{since: time.Now(), reached: true}
		case errors.Is(err, errNotWatched):
			pause = p.cfg.tick
		case s.token != "": // a server or a proxy may quote the request
			p.problem = printable(strings.ReplaceAll(err.Error(), s.token, "[token]"))
		default:
			p.problem = printable(err.Error())
		}
		p.mu.Unlock()
		wait.Sleep(ctx, pause)
	}
}

// renew replaces the session if the Secret or the servers have changed.
func (p *peer) renew(ctx context.Context, s *session) error {
	p.mu.Lock()
	spec := p.object.Spec
	p.mu.Unlock()

	name := p.cfg.Namespace + "/" + spec.Secret
	secret, err := k8s.At[corev1.Secret](p.cfg.Client, "/api/v1/namespaces/"+p.cfg.Namespace+"/secrets").Get(ctx, spec.Secret)
	a := access{
		servers: strings.Join(spec.Servers, ","),
		token:   strings.TrimSpace(string(secret.Data[meshapi.TokenKey])),
		ca:      string(secret.Data[meshapi.CAKey]),
	}
	passing := err != nil && !k8s.NotFound(err) && !k8s.Denied(err)
	if s.client != nil && (a == s.access || passing) {
		return nil
	}

	s.stop()
	*s = session{access: a, stop: func() {}}
	if err != nil {
		return fmt.Errorf(`the Secret %s cannot be read: %w; repeat "weir mesh join"`, name, err)
	}
	client, transport, err := a.connect(p.cfg.dial)
	if err != nil {
		return fmt.Errorf("the Secret %s or spec.servers cannot be used: %w", name, err)
	}

	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	p.follow(ctx, &group, client)
	s.client, s.stop = client, func() {
		cancel()
		group.Wait()
		transport.CloseIdleConnections()
	}
	return nil
}

func (a access) connect(dial utilnet.DialFunc) (*k8s.Client, *http.Transport, error) {
	if a.token == "" {
		return nil, nil, fmt.Errorf("the key %s is missing", meshapi.TokenKey)
	}
	var roots *x509.CertPool // nil: those of the system
	if a.ca != "" {
		roots = x509.NewCertPool()
		if !roots.AppendCertsFromPEM([]byte(a.ca)) {
			return nil, nil, fmt.Errorf("the key %s has no certificate in PEM", meshapi.CAKey)
		}
	}
	if !strings.HasPrefix(a.servers, "https://") {
		return nil, nil, errors.New("the token is sent only by https")
	}

	transport := utilnet.SetTransportDefaults(&http.Transport{
		DialContext:     dial,
		TLSClientConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
	})
	config := &rest.Config{Transport: noRedirects{transport}, BearerToken: a.token, UserAgent: "weir-operator/" + version.String()}
	if err := k8s.ConfigureFailover(config, a.servers); err != nil {
		return nil, nil, err
	}
	client, err := k8s.ClientFor(config)
	return client, transport, err
}

// noRedirects keeps a peer from directing the operator, with the token, to another server.
type noRedirects struct{ next http.RoundTripper }

func (t noRedirects) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.next.RoundTrip(req)
	if err == nil && resp.StatusCode/100 == 3 {
		_ = resp.Body.Close() // it is not read
		return nil, fmt.Errorf("the server redirects (%d), which is not followed", resp.StatusCode)
	}
	return resp, err
}

// follow starts the watches. The server leaves the peer's own copies out.
func (p *peer) follow(ctx context.Context, group *sync.WaitGroup, client *k8s.Client) {
	originals := func(path string) k8s.Resource[object] {
		return k8s.At[object](client, path).Selected("!" + meshapi.PeerLabel)
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	t := &p.theirs
	t.nodes.follow(ctx, group, &p.mu, k8s.At[object](client, nodesPath))
	t.agents.follow(ctx, group, &p.mu, k8s.At[object](client, agentsPath))
	t.sets.follow(ctx, group, &p.mu, originals(identitiesPath))
	t.slices.follow(ctx, group, &p.mu, originals(slicesPath))
	t.markers.follow(ctx, group, &p.mu, k8s.At[object](client, slicesPath).Selected(meshapi.WitnessLabel))
	t.services.follow(ctx, group, &p.mu, originals("/api/v1/services"))
	t.backends.follow(ctx, group, &p.mu, originals("/apis/discovery.k8s.io/v1/endpointslices"))
}

// check asks the peer's API server, and returns an error unless it answers and all watches run.
// A watch alone notices neither a revoked token nor dropped packets.
func (p *peer) check(ctx context.Context, s session) error {
	err := k8s.At[object](s.client, nodesPath).Ping(ctx)

	p.mu.Lock()
	defer p.mu.Unlock()
	t := &p.theirs
	err = cmp.Or(err, t.nodes.failure(), t.agents.failure(), t.sets.failure(), t.slices.failure(),
		t.markers.failure(), t.services.failure(), t.backends.failure())

	switch {
	case err == nil:
		return nil
	case k8s.Denied(err):
		return fmt.Errorf(`the peer refuses the token: %w; repeat "weir mesh join"`, err)
	case k8s.NotFound(err):
		return fmt.Errorf("the peer lacks a kind: %w; it needs Weir with identityStore crd", err)
	}
	return fmt.Errorf("%s cannot be read: %w; check that the operator can reach it", s.servers, err)
}
