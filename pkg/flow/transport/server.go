package transport

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"connectrpc.com/connect"
	"connectrpc.com/grpchealth"
	"golang.org/x/net/netutil"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/hubble/observer"
	"github.com/weirnet/weir/api/hubble/peer"
)

const (
	// HealthService is the service whose health the stock client checks.
	HealthService = "hubble.server.Observer"
	// PeersHeader holds the number of messages of Peer.Notify that list the present nodes.
	PeersHeader = "Weir-Peers"

	subscribedHeader = "Weir-Subscribed"
	maxRequest       = 1 << 20 // bytes
	maxConnections   = 256     // of a listener; each needs an open file
	maxCalls         = 100     // at a time; a stream may hold a copy of the history
	connectTimeout   = 10 * time.Second
)

func http2Only() *http.Protocols {
	p := new(http.Protocols)
	p.SetHTTP2(true)
	p.SetUnencryptedHTTP2(true)
	return p
}

// Services are the services of an agent or a relay.
type Services interface {
	observerpb.ObserverHandler
	flowv1.FlowsHandler
}

// Handler serves the services and Health, and Peer and History if s implements them.
func Handler(s Services) http.Handler {
	options := connect.WithHandlerOptions(
		connect.WithReadMaxBytes(maxRequest),
		connect.WithCompressMinBytes(64<<10), // compressing single flows would cost more than making them
		connect.WithCodec(strictJSON("json")), connect.WithCodec(strictJSON("json; charset=utf-8")),
	)
	mux := http.NewServeMux()
	path, observer := observerpb.NewObserverHandler(s, options)
	mux.Handle(path, Batched(observer))
	mux.Handle(flowv1.NewFlowsHandler(s, options))
	mux.Handle(grpchealth.NewHandler(grpchealth.NewStaticChecker(HealthService, observerpb.ObserverName), options))
	if p, ok := s.(peerpb.PeerHandler); ok {
		mux.Handle(peerpb.NewPeerHandler(p, options))
	}
	if h, ok := s.(flowv1.HistoryHandler); ok {
		mux.Handle(flowv1.NewHistoryHandler(h, options))
	}
	return limitCalls(mux, maxCalls)
}

// limitCalls refuses a call while n others are running.
func limitCalls(h http.Handler, n int) http.Handler {
	running := make(chan struct{}, n)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case running <- struct{}{}:
			defer func() { <-running }()
			h.ServeHTTP(w, r)
		default:
			err := fmt.Errorf("%d calls are running already; end some readers of flows", n)
			_ = connect.NewErrorWriter().Write(w, r, connect.NewError(connect.CodeResourceExhausted, err)) // the client may have left
		}
	})
}

// strictJSON refuses unknown fields. The default codec drops them, which would widen a filter.
type strictJSON string

func (c strictJSON) Name() string                { return string(c) }
func (strictJSON) Marshal(m any) ([]byte, error) { return protojson.Marshal(m.(proto.Message)) }
func (strictJSON) Unmarshal(text []byte, m any) error {
	return protojson.Unmarshal(text, m.(proto.Message))
}

// Subscribed sends the header of a stream. It tells the client that it misses no later event.
func Subscribed[T any](s *connect.ServerStream[T]) error {
	s.ResponseHeader().Set(subscribedHeader, "true")
	return s.Send(nil)
}

// Serve answers on l until ctx ends, and closes l. With certificates it requires mutual TLS.
// It returns nil if ctx has ended.
func Serve(ctx context.Context, l net.Listener, certs Certificates, h http.Handler, log *slog.Logger) error {
	l = netutil.LimitListener(l, maxConnections)
	if certs != "" {
		l = tls.NewListener(l, &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return certs.read() }})
	}
	s := &http.Server{
		Handler: h, Protocols: http2Only(), ReadHeaderTimeout: connectTimeout, MaxHeaderBytes: 16 << 10, IdleTimeout: 5 * time.Minute,
		HTTP2:    &http.HTTP2Config{SendPingTimeout: time.Minute, PingTimeout: 5 * time.Minute},
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug), // anybody can make a handshake fail
	}
	defer s.Close()
	defer context.AfterFunc(ctx, func() { s.Close() })()
	if err := s.Serve(l); ctx.Err() == nil {
		return err
	}
	return nil
}
