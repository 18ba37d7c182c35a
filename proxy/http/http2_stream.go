package http

import (
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// grpcStatus maps the proxy's own answers to PERMISSION_DENIED and UNAVAILABLE.
var grpcStatus = map[int]string{http.StatusForbidden: "7", http.StatusServiceUnavailable: "14"}

// fromClientStream forwards only the frames of streams that were allowed and are open.
func (r *relay) fromClientStream(frame http2.Frame) error {
	h := frame.Header()
	head, isHead := frame.(*http2.MetaHeadersFrame)
	switch {
	case h.Type == http2.FramePriority, h.Type > http2.FrameContinuation: // dropped in any state
		return nil
	case isHead && h.StreamID > r.highest:
		return r.openStream(head)
	case r.isIdle(h.StreamID):
		return errProtocol
	}

	s := r.streams.get(h.StreamID)
	uploads := h.Type == http2.FrameData || isHead
	ends := uploads && h.Flags.Has(http2.FlagDataEndStream)
	switch {
	case s == nil && isHead && len(head.PseudoFields()) > 0: // no late trailers, but a request with a used number
		return errProtocol
	case s == nil && (!uploads || r.streams.mayBeCut(h.StreamID)):
		r.refund(h, 0)
		return nil
	case s == nil, uploads && s.uploaded:
		r.refund(h, 0)
		return http2.StreamError{StreamID: h.StreamID, Code: http2.ErrCodeStreamClosed}
	case h.Type == http2.FrameRSTStream:
		r.streams.endUpload(s)
		r.streams.remove(s.id, http.StatusServiceUnavailable, clientLeft)
		if s.refused != nil {
			return nil
		}
	case s.refused != nil && ends:
		r.refund(h, 0)
		r.streams.endUpload(s)
		r.refuse(s, true)
		return nil
	case s.refused != nil:
		r.refund(h, 0, s.id)
		return nil
	case !s.accepts(frame):
		r.refund(h, 0)
		return http2.StreamError{StreamID: s.id, Code: http2.ErrCodeProtocol}
	case ends:
		r.streams.endUpload(s)
	}

	r.server.forward(frame)
	return nil
}

// isIdle reports whether a stream has not begun. The server begins none.
func (r *relay) isIdle(id uint32) bool { return id > r.highest || id%2 == 0 }

// resetStream ends only the stream in which the client has made a mistake.
func (r *relay) resetStream(invalid http2.StreamError) error {
	id := invalid.StreamID
	if r.client.lastType == http2.FrameHeaders { // the Framer may have refused the head that began it
		r.highest = max(r.highest, id)
	}
	if r.isIdle(id) {
		return errProtocol
	}

	r.awaitGreeting()
	r.streams.cut(id)
	s := r.streams.remove(id, http.StatusBadRequest, "the body or the trailers are malformed, or could change the verdict")
	if s != nil && s.refused == nil {
		r.server.reset(id, http2.ErrCodeCancel)
	}
	r.client.reset(id, invalid.Code)
	return nil
}

// refund returns the length of dropped DATA to some windows of the client, since the server will not.
func (r *relay) refund(dropped http2.FrameHeader, streams ...uint32) {
	if dropped.Type != http2.FrameData || dropped.Length == 0 {
		return
	}

	r.awaitGreeting()
	r.client.send(func(w *http2.Framer) (err error) {
		for _, id := range streams {
			err = w.WriteWindowUpdate(id, dropped.Length)
		}
		return err
	})
}

func (r *relay) openStream(head *http2.MetaHeadersFrame) error {
	r.highest = head.StreamID
	if head.StreamID%2 == 0 {
		return errProtocol
	}

	s := judgeHead(r.conn, head, r.extendsConnect.Load())
	hasNoRules := s.refused != nil && !s.counted && s.sides == nil
	if hasNoRules || r.conn.server.draining.Load() {
		r.awaitGreeting()
		r.goAway(http2.ErrCodeNo)
	}
	if s.refused != nil {
		r.deny(s)
		r.dismissUnusedServer()
		return nil
	}

	r.early.isUsed = true
	r.streams.add(s)
	if r.server == nil {
		if err := r.connect(); err != nil {
			r.streams.remove(s.id, http.StatusServiceUnavailable, noAnswer(err).reason)
			return err
		}
	}
	r.server.forward(head)
	return nil
}

// deny waits a moment for the end of an upload. An answer before that resets the stream, and some clients
// report the reset instead of the status. The quota of requests limits the streams that wait.
func (r *relay) deny(s *request2) {
	s.logOnce(s.refused.status, s.refused.reason)
	r.awaitGreeting()

	s.window = r.streamWindow
	waits := s.counted && !s.uploaded && s.grpcType == "" && !s.expects
	if waits {
		s.patience = time.AfterFunc(lingerTimeout, func() { r.refuse(s, false) })
	}
	r.streams.add(s)
	if !waits {
		r.refuse(s, s.uploaded)
	}
}

// refuse answers in the place of the server, unless the stream has ended.
func (r *relay) refuse(s *request2, uploaded bool) {
	r.client.send(func(w *http2.Framer) error {
		if r.streams.remove(s.id, s.refused.status, s.refused.reason) == nil {
			return nil
		}

		fields, body := s.refusalAnswer()
		if len(body) > int(s.window) || !r.window.borrow(len(body)) {
			body = ""
		}

		err := r.client.writeHead(s.id, body == "", fields)
		if body != "" {
			err = errors.Join(err, w.WriteData(s.id, true, []byte(body)))
		}
		if !uploaded {
			err = errors.Join(err, w.WriteRSTStream(s.id, http2.ErrCodeNo))
		}
		return err
	})
}

func (s *request2) refusalAnswer() (fields []hpack.HeaderField, body string) {
	add := func(name, value string) { fields = append(fields, hpack.HeaderField{Name: name, Value: value}) }
	if code := grpcStatus[s.refused.status]; code != "" && s.grpcType != "" {
		words := strings.Fields(strings.ReplaceAll(s.refused.text(), "%", "%25"))
		for i := range words {
			words[i] = clip(words[i], 1024)
		}
		add(":status", "200")
		add("content-type", s.grpcType)
		add("grpc-status", code)
		add("grpc-message", strings.Join(words, " "))
	} else {
		add(":status", strconv.Itoa(s.refused.status))
		add("content-type", "text/plain; charset=utf-8")
		add("x-content-type-options", "nosniff")
		if s.record.Method != http.MethodHead {
			body = s.refused.text() + "\n"
		}
	}

	add("server", "weir-proxy")
	return fields, body
}
