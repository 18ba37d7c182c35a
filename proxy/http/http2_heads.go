package http

import (
	"context"

	"golang.org/x/net/http2"

	"github.com/weirnet/weir/pkg/proxy/wire"
)

// headLimit is announced to both ends, so that they fail one stream instead of sending a head that would end all.
var headLimit = http2.Setting{ID: http2.SettingMaxHeaderListSize, Val: maxAnswerHead}

// headReader reads the rest of a HEADERS frame, and its continuations.
type headReader func(*http2.Framer, http2.FrameHeader) (http2.Frame, error)

// readRequestHead lets only a few connections exceed maxHeaderBytes. A few bytes can make the proxy hold megabytes, and
// the coders of HPACK never shrink their buffers. So a connection keeps its place from its first large head to its end.
func (r *relay) readRequestHead(framer *http2.Framer, h http2.FrameHeader) (http2.Frame, error) {
	c := r.conn
	if r.hasLargeHeads {
		return c.readHeadWithin(framer, h, maxAnswerHead, wire.LimitRequestHeadSize)
	}

	// The size is known only afterwards, so each head needs a place while it is read.
	if !c.server.largeHeads.Take(c.flow.Tuple) {
		return c.readHeadWithin(framer, h, maxHeaderBytes, wire.LimitLargeHeads)
	}
	frame, err := c.readHeadWithin(framer, h, maxAnswerHead, wire.LimitRequestHeadSize)

	release := func() { c.server.largeHeads.Release(c.flow.Tuple) }
	if head, ok := frame.(*http2.MetaHeadersFrame); ok && err == nil && !isLarge(head) {
		release()
	} else {
		r.hasLargeHeads = true // the size of an invalid head is unknown
		context.AfterFunc(c.ctx, release)
	}
	return frame, err
}

func (r *relay) readAnswerHead(framer *http2.Framer, h http2.FrameHeader) (http2.Frame, error) {
	return r.conn.readHeadWithin(framer, h, maxAnswerHead, wire.LimitAnswerHeadSize)
}

// readHeadWithin counts a head beyond size under limit.
func (c *conn) readHeadWithin(framer *http2.Framer, h http2.FrameHeader, size uint32, limit wire.Problem) (http2.Frame, error) {
	framer.MaxHeaderListSize = size
	frame, err := framer.ReadFrameForHeader(h)

	// The Framer truncates a head that passes the limit in its last frame, and gives up on a longer one.
	if head, ok := frame.(*http2.MetaHeadersFrame); ok && (head.Truncated || (err != nil && !head.HeadersEnded())) {
		c.count(limit)
	}
	return frame, err
}

// isLarge reports whether a head exceeds maxHeaderBytes.
func isLarge(head *http2.MetaHeadersFrame) bool {
	size := uint32(0)
	for _, f := range head.Fields {
		size += f.Size()
	}
	return head.Truncated || size > maxHeaderBytes
}
