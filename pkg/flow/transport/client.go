package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/api/hubble/peer"
)

// Target says how to reach an agent or a relay.
type Target struct {
	Address      string       // unix://PATH or HOST:PORT
	Certificates Certificates // empty: no TLS; not used for a unix socket
	ServerName   string       // in the server's certificate; empty: HOST
}

// Split returns network and address for package net.
func (t Target) Split() (network, address string, err error) {
	if path, ok := strings.CutPrefix(t.Address, "unix://"); ok && path != "" {
		return "unix", path, nil
	}
	if _, port, err := net.SplitHostPort(t.Address); err != nil || port == "" || strings.Contains(t.Address, "/") {
		return "", "", fmt.Errorf("%q is not an address; give HOST:PORT or unix://PATH", t.Address)
	}
	return "tcp", t.Address, nil
}

// TLS reports whether connections use TLS.
func (t Target) TLS() bool { return t.Certificates != "" && !strings.HasPrefix(t.Address, "unix://") }

func (t Target) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	network, address, err := t.Split()
	if err != nil {
		return nil, err
	}
	plain := &net.Dialer{Timeout: connectTimeout}
	if !t.TLS() {
		return plain.DialContext(ctx, network, address)
	}
	config, err := t.Certificates.read()
	if err != nil {
		return nil, err
	}
	config.ServerName = t.ServerName
	return (&tls.Dialer{NetDialer: plain, Config: config}).DialContext(ctx, network, address)
}

// Client calls the services of a target by gRPC. It is safe for concurrent use.
type Client struct {
	Target
	observerpb.ObserverClient
	peerpb.PeerClient
	flowv1.FlowsClient
	HTTP *http.Client

	history flowv1.HistoryClient
	copies  historyCopies // may be nil
}

// NewClient returns a client, which connects at its first call.
func NewClient(t Target) *Client { return newClient(t, t.dial) }

// NewClientOver returns a client whose connections come from dial, and need no TLS. name is its Address in messages.
func NewClientOver(name string, dial func() (net.Conn, error)) *Client {
	return newClient(Target{Address: name}, func(context.Context, string, string) (net.Conn, error) { return dial() })
}

func newClient(t Target, dial func(ctx context.Context, network, address string) (net.Conn, error)) *Client {
	h := &http.Client{Transport: &http.Transport{
		Protocols: http2Only(), DialContext: dial, DialTLSContext: dial, IdleConnTimeout: time.Minute, ResponseHeaderTimeout: time.Minute,
		HTTP2: &http.HTTP2Config{SendPingTimeout: 5 * time.Second, PingTimeout: 15 * time.Second, MaxReceiveBufferPerStream: 256 << 10},
	}}
	base := "http://weir"
	if t.TLS() {
		base = "https://weir"
	}
	options := connect.WithClientOptions(connect.WithGRPC(), connect.WithReadMaxBytes(32<<20))
	return &Client{t, observerpb.NewObserverClient(h, base, options), peerpb.NewPeerClient(h, base, options), flowv1.NewFlowsClient(h, base, options), h,
		flowv1.NewHistoryClient(h, base, options), nil}
}

// Close closes the connections on which no call is running.
func (c *Client) Close() { c.HTTP.CloseIdleConnections() }

// EachFlow calls subscribed, which may be nil, once the server has accepted the request, and
// then emit with each response. It returns the error of the stream or of emit.
func (c *Client) EachFlow(ctx context.Context, r *observerpb.GetFlowsRequest, subscribed func(), emit func(*observerpb.GetFlowsResponse) error) error {
	return each(ctx, c.GetFlows, r, subscribed, emit)
}

// EachAgentEvent is like EachFlow, for the events of agents.
func (c *Client) EachAgentEvent(ctx context.Context, r *observerpb.GetAgentEventsRequest, subscribed func(), emit func(*observerpb.GetAgentEventsResponse) error) error {
	return each(ctx, c.GetAgentEvents, r, subscribed, emit)
}

func each[R, T any](ctx context.Context, open func(context.Context, *R) (*connect.ServerStreamForClient[T], error), r *R, subscribed func(), emit func(*T) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := open(ctx, r)
	if err != nil {
		return err
	}
	defer func() { cancel(); stream.Close() }()
	ours := stream.ResponseHeader().Get(subscribedHeader) != ""
	if ours && subscribed != nil {
		subscribed()
	}
	for stream.Receive() {
		if !ours { // it has ignored Weir's filters
			return errors.New("the server is neither weir-agent nor weir-relay")
		}
		if err := emit(stream.Msg()); err != nil {
			return err
		}
	}
	return stream.Err()
}
