package http

import (
	"context"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
)

// roundTrip2 sends an HTTP/2 request to the connection's original destination.
func (c *conn) roundTrip2(r *http.Request) (*http.Response, error) {
	c.first.Do(func() {
		c.http2.Store(true)
		c.transport = &http.Transport{
			DialContext:            func(context.Context, string, string) (net.Conn, error) { return c.dial(c.ctx) },
			DisableCompression:     true,
			ExpectContinueTimeout:  continueWait,
			MaxResponseHeaderBytes: maxAnswerHead,
			MaxConnsPerHost:        1,
			Protocols:              new(http.Protocols),
			// Streams beyond the limit of the server wait, as they would without the proxy.
			HTTP2: &http.HTTP2Config{StrictMaxConcurrentRequests: true, MaxReceiveBufferPerStream: streamWindow},
		}
		c.transport.Protocols.SetUnencryptedHTTP2(true)
		c.turn = make(chan struct{}, 1)
	})
	// net/http counts waiting requests as open streams, and deadlocks if they fill the
	// server's limit. So only one request at a time may wait there.
	select {
	case c.turn <- struct{}{}:
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	next := sync.OnceFunc(func() { <-c.turn })
	defer next()
	return c.transport.RoundTrip(r.WithContext(httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{WroteHeaders: next})))
}
