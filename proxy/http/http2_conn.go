package http

import (
	"bytes"
	"sync"
	"sync/atomic"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/weirnet/weir/proxy/stream"
)

// The initial values of HTTP/2, in bytes. The proxy never raises the first two.
const (
	maxFrame      = 16 << 10
	maxTable      = 4096
	initialWindow = 65535
)

var outputs = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// frameConn is the client's or the server's connection in HTTP/2. One goroutine reads it. Writers hold the lock, and
// ignore the Framer's errors, since they write only valid frames into a buffer.
type frameConn struct {
	conn      *stream.Conn
	framer    *http2.Framer
	starving  func() // is called before a read waits
	readHead  headReader
	tableSize atomic.Uint32   // that the peer allows
	lastType  http2.FrameType // that was read, also after an error

	sync.Mutex
	output  *bytes.Buffer // nil: nothing waits
	encoder *hpack.Encoder
	block   bytes.Buffer
}

func newFrameConn(conn *stream.Conn, starving func(), readHead headReader) *frameConn {
	p := &frameConn{conn: conn, starving: starving, readHead: readHead}
	p.encoder = hpack.NewEncoder(&p.block)
	p.framer = http2.NewFramer(p, p)
	p.framer.ReadMetaHeaders = hpack.NewDecoder(maxTable, nil)
	p.framer.SetMaxReadFrameSize(maxFrame)
	p.framer.SetReuseFrames()
	p.tableSize.Store(maxTable)
	return p
}

// nextFrame may return stream.ErrParked; see stream.Conn.Await.
func (p *frameConn) nextFrame(resume func()) (http2.Frame, error) {
	if len(p.conn.Buffered()) == 0 {
		p.starving()
		if err := p.conn.Await(resume); err != nil {
			return nil, err
		}
	}

	h, err := p.framer.ReadFrameHeader()
	if err != nil {
		return nil, err
	}
	p.lastType = h.Type
	if h.Type == http2.FrameHeaders {
		return p.readHead(p.framer, h)
	}
	return p.framer.ReadFrameForHeader(h)
}

func (p *frameConn) Read(to []byte) (int, error) {
	if len(p.conn.Buffered()) == 0 {
		p.starving()
		if err := p.conn.Fill(); err != nil {
			return 0, err
		}
	}
	n := copy(to, p.conn.Buffered())
	p.conn.Discard(n)
	return n, nil
}

// Write collects frames, so that those of one read leave in one packet.
func (p *frameConn) Write(frame []byte) (int, error) {
	if p.output == nil {
		p.output = outputs.Get().(*bytes.Buffer)
	}
	p.output.Write(frame)
	if p.output.Len() >= 2*maxFrame {
		p.flushLocked()
	}
	return len(frame), nil
}

// flush reports whether the connection still works. If not, its reader will notice.
func (p *frameConn) flush() bool {
	p.Lock()
	defer p.Unlock()
	return p.flushLocked()
}

func (p *frameConn) flushLocked() bool {
	if p.output == nil {
		return true
	}
	err := p.conn.Send(p.output.Bytes())
	p.output.Reset()
	outputs.Put(p.output)
	p.output = nil
	return err == nil
}

// queue writes frames that wait for the next flush.
func (p *frameConn) queue(write func(*http2.Framer) error) {
	p.Lock()
	defer p.Unlock()
	_ = write(p.framer)
}

// send writes frames at once.
func (p *frameConn) send(write func(*http2.Framer) error) {
	p.queue(write)
	p.flush()
}

func (p *frameConn) reset(id uint32, code http2.ErrCode) {
	p.send(func(w *http2.Framer) error { return w.WriteRSTStream(id, code) })
}

// writeHead needs the lock.
func (p *frameConn) writeHead(id uint32, ends bool, fields []hpack.HeaderField) error {
	p.encoder.SetMaxDynamicTableSizeLimit(p.tableSize.Load())
	for _, f := range fields {
		_ = p.encoder.WriteField(f)
	}

	part := p.block.Next(maxFrame)
	err := p.framer.WriteHeaders(http2.HeadersFrameParam{
		StreamID:      id,
		BlockFragment: part,
		EndStream:     ends,
		EndHeaders:    p.block.Len() == 0,
	})
	for p.block.Len() > 0 {
		part = p.block.Next(maxFrame)
		err = p.framer.WriteContinuation(id, p.block.Len() == 0, part)
	}

	if p.block.Cap() > maxTable {
		p.block = bytes.Buffer{}
	}
	return err
}

// forward queues a frame of the other peer. It drops priorities and unknown frames.
func (p *frameConn) forward(frame http2.Frame) {
	p.queue(func(w *http2.Framer) error {
		switch f := frame.(type) {
		case *http2.MetaHeadersFrame:
			return p.writeHead(f.StreamID, f.StreamEnded(), f.Fields)
		case *http2.DataFrame:
			return w.WriteDataPadded(f.StreamID, f.StreamEnded(), f.Data(), paddingOf(f))
		case *http2.PingFrame:
			return w.WritePing(f.IsAck(), f.Data)
		case *http2.RSTStreamFrame:
			return w.WriteRSTStream(f.StreamID, f.ErrCode)
		case *http2.WindowUpdateFrame:
			return w.WriteWindowUpdate(f.StreamID, f.Increment)
		}
		return nil
	})
}

// paddingOf is needed because padding counts for flow control.
func paddingOf(f *http2.DataFrame) []byte {
	if !f.Flags.Has(http2.FlagDataPadded) {
		return nil
	}
	return make([]byte, int(f.Length)-len(f.Data())-1)
}

// readSettings adds those of the peer's settings that the other end may get to a list. Unknown ones could
// change the meaning of frames.
func (p *frameConn) readSettings(f *http2.SettingsFrame, list []http2.Setting) ([]http2.Setting, error) {
	err := f.ForeachSetting(func(s http2.Setting) error {
		switch s.ID {
		case http2.SettingHeaderTableSize:
			p.tableSize.Store(min(s.Val, p.tableSize.Load()))
		case headLimit.ID:
			list = withSetting(list, http2.Setting{ID: s.ID, Val: min(s.Val, headLimit.Val)})
		case http2.SettingInitialWindowSize, http2.SettingMaxConcurrentStreams, http2.SettingEnableConnectProtocol:
			list = withSetting(list, s)
		}
		return s.Valid()
	})
	return list, err
}

func withSetting(list []http2.Setting, s http2.Setting) []http2.Setting {
	for i := range list {
		if list[i].ID == s.ID {
			list[i] = s
			return list
		}
	}
	return append(list, s)
}
