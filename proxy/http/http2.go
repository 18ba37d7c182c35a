package http

import (
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/net/http2"

	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/stream"
)

const (
	// streamsBeforeDial is announced until the server has named its own limit, so that it need refuse no stream.
	streamsBeforeDial = 1
	greetingTimeout   = time.Minute

	errProtocol = http2.ConnectionError(http2.ErrCodeProtocol)
)

// relay passes the frames of HTTP/2 between a client and its server. Streams keep their numbers, and the two ends
// do the flow control, so nothing is queued. readClient and readServer run side by side. The latter never waits
// for a write to the server, which may be waiting to write itself.
type relay struct {
	conn           *conn
	client, server *frameConn // server is nil while there is no connection to it
	streams        streamTable
	window         *clientWindow
	early          earlyServer
	greeted        chan struct{} // closed when the client has got SETTINGS, before which it may get no frame
	greet          func()
	serverEnded    chan struct{} // closed when readServer has ended
	extendsConnect atomic.Bool   // the server knows :protocol
	goingAway      bool          // the client has got GOAWAY; its lock guards this

	// These belong to readClient.
	highest       uint32          // stream
	streamWindow  uint32          // that the client grants at least
	hasSettings   bool            // the client has sent some
	settings      []http2.Setting // that the server has not got yet
	credit        int64           // likewise, for its window
	ownAcks       int32           // the client's next acknowledgements, which no server waits for
	hasLargeHeads bool            // the connection holds a place of Server.largeHeads

	// These belong to readServer.
	serverOwesAck bool            // for SETTINGS that the proxy has acknowledged
	defaults      []http2.Setting // for those that the server's first SETTINGS leave out
}

// serveHTTP2 goes on in the place of readRequests.
func (c *conn) serveHTTP2() {
	r := &relay{
		conn:         c,
		window:       newClientWindow(),
		streamWindow: initialWindow,
		settings:     []http2.Setting{{ID: http2.SettingEnablePush}, headLimit},
		defaults:     []http2.Setting{headLimit},
	}
	r.expectGreeting()
	r.client = newFrameConn(c.client, r.flushServer, r.readRequestHead)
	context.AfterFunc(c.ctx, func() {
		r.window.abandon()
		r.streams.close()
	})

	c.setTimeout(c.server.config.HeaderTimeout, wire.LimitRequestHeadTime)
	preface := make([]byte, len(http2.ClientPreface))
	if _, err := io.ReadFull(r.client, preface); err != nil || string(preface) != http2.ClientPreface {
		c.close()
		return
	}
	c.setTimeout(idleTimeout, wire.LimitIdleTime)

	if c.dialled == nil {
		r.greetWithoutServer()
	} else if err := r.connect(); err != nil {
		r.clientEnded(err)
		return
	}
	r.readClient()
}

func (r *relay) expectGreeting() {
	greeted := make(chan struct{})
	r.greeted = greeted
	r.greet = sync.OnceFunc(func() { close(greeted) })
}

func (r *relay) greetWithoutServer() {
	r.ownAcks = 1
	r.serverOwesAck = true
	r.defaults = []http2.Setting{{ID: http2.SettingMaxConcurrentStreams, Val: math.MaxInt32}}
	r.client.send(func(w *http2.Framer) error {
		return w.WriteSettings(http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: streamsBeforeDial}, headLimit)
	})
	r.greet()
}

// connect begins the connection to the server, and catches it up on what the client has announced.
func (r *relay) connect() error {
	if err := r.conn.connect(); err != nil {
		return err
	}
	r.conn.clearTimeout()

	r.server = newFrameConn(r.conn.upstream, func() { r.client.flush() }, r.readAnswerHead)
	r.server.queue(func(*http2.Framer) error { _, err := io.WriteString(r.server, http2.ClientPreface); return err })
	if r.hasSettings {
		r.forwardSettings()
		r.forwardCredit()
	}

	r.serverEnded = make(chan struct{})
	if r.early.hasLeft {
		r.replaceServer()
	} else {
		go r.readServer()
	}
	return nil
}

func (r *relay) forwardSettings() {
	r.server.queue(func(w *http2.Framer) error { return w.WriteSettings(r.settings...) })
	for _, s := range r.settings {
		r.early.settings = withSetting(r.early.settings, s)
	}
	r.settings = nil
}

func (r *relay) forwardCredit() {
	if r.server != nil && r.credit > 0 {
		r.server.queue(func(w *http2.Framer) error { return w.WriteWindowUpdate(0, uint32(min(r.credit, math.MaxInt32))) })
		r.early.credit += r.credit
		r.credit = 0
	}
}

func (r *relay) flushServer() {
	if r.server != nil && !r.server.flush() {
		r.conn.keepLingering()
	}
}

// awaitGreeting must precede each frame of the proxy's own in readClient.
func (r *relay) awaitGreeting() { r.awaitServer(r.greeted) }

// awaitServer lets readClient wait for an event of readServer. It returns false if the connection has ended instead.
func (r *relay) awaitServer(event <-chan struct{}) bool {
	r.flushServer()
	stop := r.conn.client.WatchReset(r.conn.abort)
	defer stop()

	select {
	case <-event:
		return true
	case <-r.conn.ctx.Done():
	case <-time.After(greetingTimeout):
		r.conn.count(wire.LimitGreetingTime)
		r.conn.abort()
	}
	return false
}

// goAway lets all streams go on, also those that are still on their way.
func (r *relay) goAway(code http2.ErrCode) {
	r.client.send(func(w *http2.Framer) error {
		if r.goingAway {
			return nil // a later one may not name a higher stream
		}
		r.goingAway = true
		return w.WriteGoAway(math.MaxInt32, code, nil)
	})
}

// readClient reads until the client ends, or until its connection is parked.
func (r *relay) readClient() {
	for resume := r.readClient; ; {
		frame, err := r.client.nextFrame(resume)
		if err == nil {
			err = r.fromClient(frame)
		}
		if invalid, ok := errors.AsType[http2.StreamError](err); ok {
			err = r.resetStream(invalid)
		}
		if errors.Is(err, stream.ErrParked) {
			return
		}
		if err != nil {
			r.clientEnded(err)
			return
		}
	}
}

func (r *relay) clientEnded(err error) {
	r.conn.clearTimeout()
	r.window.abandon()
	if errors.Is(err, http2.ErrFrameTooLarge) {
		err = http2.ConnectionError(http2.ErrCodeFrameSize)
	}

	code, isInvalid := errors.AsType[http2.ConnectionError](err)
	switch {
	case isInvalid:
		r.awaitGreeting()
		r.goAway(http2.ErrCode(code))
		r.conn.finish()
		r.conn.client.OnHangup(r.conn.close)
	case errors.Is(err, io.EOF):
		r.conn.forwardHalfClose()
		r.conn.client.OnHangup(r.conn.close)
	default:
		r.conn.abort()
	}
}

func (r *relay) fromClient(frame http2.Frame) error {
	if f, ok := frame.(*http2.SettingsFrame); ok && !f.IsAck() {
		return r.clientSettings(f)
	}
	switch h := frame.Header(); {
	case !r.hasSettings, h.Type == http2.FramePushPromise:
		return errProtocol
	case h.StreamID != 0:
		return r.fromClientStream(frame)
	}
	switch f := frame.(type) {
	case *http2.SettingsFrame:
		if r.ownAcks > 0 {
			r.ownAcks--
		} else if r.server != nil {
			r.early.unacknowledged.Add(-1)
			r.server.queue((*http2.Framer).WriteSettingsAck)
		}
	case *http2.WindowUpdateFrame:
		r.credit += int64(r.window.grow(f.Increment))
		r.forwardCredit()
	case *http2.PingFrame:
		if r.server != nil {
			r.server.forward(f)
		} else if !f.IsAck() {
			r.client.send(func(w *http2.Framer) error { return w.WritePing(true, f.Data) })
		}
	case *http2.GoAwayFrame:
		if r.server != nil {
			r.forwardGoAway(f)
		}
	}
	return nil
}

// forwardGoAway drops the text where the server may get nothing that the rules have not read.
func (r *relay) forwardGoAway(f *http2.GoAwayFrame) {
	var text []byte
	if sides, err := r.conn.flow.RulesNow(); err == nil && !isRestricted(sides) {
		text = f.DebugData()
	}
	r.server.queue(func(w *http2.Framer) error { return w.WriteGoAway(f.LastStreamID, f.ErrCode, text) })
}

func (r *relay) clientSettings(f *http2.SettingsFrame) (err error) {
	if r.settings, err = r.client.readSettings(f, r.settings); err != nil {
		return err
	}
	for _, s := range r.settings {
		if s.ID == http2.SettingInitialWindowSize {
			r.streamWindow = min(r.streamWindow, s.Val)
		}
	}
	if r.hasSettings = true; r.server == nil {
		r.client.send((*http2.Framer).WriteSettingsAck)
	} else {
		r.forwardSettings()
	}
	return nil
}

// readServer reads until the server ends, or until its connection is parked.
func (r *relay) readServer() {
	for resume := r.readServer; ; {
		frame, err := r.server.nextFrame(resume)
		if err == nil {
			err = r.fromServer(frame)
		}
		switch invalid, ok := errors.AsType[http2.StreamError](err); {
		case ok:
			if r.streams.remove(invalid.StreamID, http.StatusServiceUnavailable, noAnswer(err).reason) != nil {
				go r.server.reset(invalid.StreamID, invalid.Code)
				r.client.reset(invalid.StreamID, http2.ErrCodeInternal)
			}
		case errors.Is(err, stream.ErrParked):
			return
		case err != nil:
			r.endServer(err)
			return
		}
	}
}

func (r *relay) endServer(err error) {
	defer close(r.serverEnded)
	defer r.greet()
	if errors.Is(err, syscall.ECONNRESET) {
		r.conn.abort()
		return
	}

	r.client.flush()
	switch {
	case errors.Is(err, errDismissed):
		r.early.hasLeft = true
	case errors.Is(err, io.EOF): // the server may still be reading
		r.conn.client.CloseWrite()
		r.server.conn.OnHangup(r.conn.finish)
	default:
		r.conn.finish()
	}
}

func (r *relay) fromServer(frame http2.Frame) error {
	if f, ok := frame.(*http2.SettingsFrame); ok {
		return r.serverSettings(f)
	}
	switch f := frame.(type) {
	case *http2.PushPromiseFrame:
		return errProtocol
	case *http2.GoAwayFrame:
		r.streams.removeAbove(f.LastStreamID, "the server has turned the request away by GOAWAY")
		r.client.queue(func(w *http2.Framer) error {
			r.goingAway = true
			return w.WriteGoAway(f.LastStreamID, f.ErrCode, f.DebugData())
		})
		return nil
	case *http2.PingFrame:
		if f.IsAck() && f.Data == farewell && r.early.isLeaving.Load() {
			return errDismissed
		}
	case *http2.WindowUpdateFrame:
		if f.StreamID == 0 {
			f.Increment = r.early.offer(f.Increment)
		}
		if f.Increment == 0 {
			return nil
		}
	case *http2.DataFrame:
		if f.StreamEnded() {
			r.streams.answer(f.StreamID, "", true)
		}
		r.forwardData(f)
		return nil
	case *http2.MetaHeadersFrame:
		if f.Truncated {
			return http2.StreamError{StreamID: f.StreamID, Code: http2.ErrCodeCancel}
		}
		r.streams.answer(f.StreamID, f.PseudoValue("status"), f.StreamEnded())
	case *http2.RSTStreamFrame:
		r.streams.remove(f.StreamID, http.StatusServiceUnavailable, "the server reset the stream: "+f.ErrCode.String())
	}
	r.client.forward(frame)
	return nil
}

func (r *relay) serverSettings(f *http2.SettingsFrame) error {
	if f.IsAck() {
		if !r.serverOwesAck {
			r.client.queue((*http2.Framer).WriteSettingsAck)
		}
		r.serverOwesAck = false
		return nil
	}
	settings, err := r.server.readSettings(f, r.defaults)
	if err != nil {
		return err
	}
	r.defaults = nil
	r.early.unacknowledged.Add(1)
	if on, _ := f.Value(http2.SettingEnableConnectProtocol); on == 1 {
		r.extendsConnect.Store(true)
	}
	r.client.queue(func(w *http2.Framer) error { return w.WriteSettings(settings...) })
	r.greet()
	return nil
}

// forwardData splits a frame of the server only if a denial has used a part of its window.
func (r *relay) forwardData(f *http2.DataFrame) {
	data, length := f.Data(), int(f.Length)
	for n := r.window.take(length, len(data), false); n < length; n = r.window.take(length, len(data), true) {
		if n > 0 {
			r.client.queue(func(w *http2.Framer) error { return w.WriteData(f.StreamID, false, data[:n]) })
		}
		r.client.flush()
		data, length = data[n:], length-n
	}
	r.client.queue(func(w *http2.Framer) error { return w.WriteDataPadded(f.StreamID, f.StreamEnded(), data, paddingOf(f)) })
}
