package http

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/proxy/guard"
	"github.com/weirnet/weir/proxy/http/http1"
)

// rawEnd is a client or a server that shows each frame.
type rawEnd struct {
	*http2.Framer
	t       testing.TB
	conn    *net.TCPConn
	block   bytes.Buffer
	encoder *hpack.Encoder
}

func newRawEnd(t testing.TB, c net.Conn) *rawEnd {
	e := &rawEnd{Framer: http2.NewFramer(c, c), t: t, conn: c.(*net.TCPConn)}
	e.ReadMetaHeaders, e.encoder = hpack.NewDecoder(maxTable, nil), hpack.NewEncoder(&e.block)
	e.ok(c.SetDeadline(time.Now().Add(patience)))
	t.Cleanup(func() { _, _ = e.conn.SetLinger(0), c.Close() })
	return e
}

func (e *rawEnd) ok(err error) { require.NoError(e.t, err) }

// head takes names and values that | separates.
func (e *rawEnd) head(id uint32, ends bool, fields string) {
	for words := strings.Split(fields, "|"); len(words) > 1; words = words[2:] {
		e.ok(e.encoder.WriteField(hpack.HeaderField{Name: words[0], Value: words[1]}))
	}
	part := e.block.Next(maxFrame)
	e.ok(e.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: part, EndStream: ends, EndHeaders: e.block.Len() == 0}))
	for e.block.Len() > 0 {
		part = e.block.Next(maxFrame)
		e.ok(e.WriteContinuation(id, e.block.Len() == 0, part))
	}
}

func describeFrame(frame http2.Frame) string {
	h := frame.Header()
	text := fmt.Sprint(h.Type, " ", h.StreamID, " ")
	switch f := frame.(type) {
	case *http2.MetaHeadersFrame:
		for _, field := range f.Fields {
			text += field.Name + "|" + field.Value + "|"
		}
	case *http2.DataFrame:
		text += fmt.Sprint(h.Length)
	case *http2.SettingsFrame:
		_ = f.ForeachSetting(func(s http2.Setting) error { text += fmt.Sprintf("%d=%d ", s.ID, s.Val); return nil })
	case *http2.WindowUpdateFrame:
		text += fmt.Sprint(f.Increment)
	case *http2.RSTStreamFrame:
		text += f.ErrCode.String()
	case *http2.GoAwayFrame:
		text += fmt.Sprint(f.LastStreamID, " ", f.ErrCode, " ", string(f.DebugData()))
	}
	return strings.TrimRight(text, " |") + strings.Repeat("!", int(h.Flags&1)) // END_STREAM or ACK
}

func (e *rawEnd) expect(frames ...string) {
	e.t.Helper()
	for _, want := range frames {
		frame, err := e.ReadFrame()
		e.ok(err)
		require.Equal(e.t, want, describeFrame(frame))
	}
}

// untilPing visits what arrives before a ping of the other end.
func (e *rawEnd) untilPing(other *rawEnd, visit func(http2.Frame)) {
	e.ok(other.WritePing(false, [8]byte{}))
	for {
		frame, err := e.ReadFrame()
		if e.ok(err); frame.Header().Type == http2.FramePing {
			return
		}
		visit(frame)
	}
}

func acceptRaw(t testing.TB, l net.Listener) *rawEnd {
	c, err := l.Accept()
	require.NoError(t, err)
	server := newRawEnd(t, c)
	_, err = io.ReadFull(c, make([]byte, len(http2.ClientPreface)))
	server.ok(err)
	return server
}

// clientQuota is the number of requests that the client of a rawPair may have in progress.
const clientQuota = 1500

// rawPair has a server that was dialled early, and has exchanged the first settings.
func rawPair(t testing.TB, offers ...http2.Setting) (r *rig, client, server *rawEnd) {
	l := listen(t)
	r = newRig(t, l.Addr().String(), func(c *Config) { c.Requests = guard.NewQuota(4 * clientQuota) })
	r.early.Store(true)
	client = newRawEnd(t, r.send(http2.ClientPreface))
	client.ok(client.WriteSettings())
	server = acceptRaw(t, l)
	server.expect("SETTINGS 0 2=0 6=1048576")
	server.ok(server.WriteSettings(offers...))
	client.untilPing(server, func(http2.Frame) {})
	return r, client, server
}

// usedPair is a rawPair whose server has got stream 1, and so outlasts denials.
func usedPair(t testing.TB, offers ...http2.Setting) (r *rig, client, server *rawEnd) {
	r, client, server = rawPair(t, offers...)
	client.head(1, true, allowedHead)
	server.expect("HEADERS 1 " + allowedHead + "!")
	server.head(1, true, ":status|200")
	client.expect("HEADERS 1 :status|200!")
	return r, client, server
}

const (
	allowedHead, deniedHead = postFields + "/public/a", postFields + "/private"
	denialHead              = ":status|403|content-type|text/plain; charset=utf-8|x-content-type-options|nosniff|server|weir-proxy"
)

func TestControlFramesKeepTheirMeaningFromEndToEnd(t *testing.T) {
	r, client, server := rawPair(t)
	ordered := strings.Replace(allowedHead, "http", "https", 1) + "|z|1|a|" + strings.Repeat("~", 40_000) + "|z|2"
	client.ok(client.WritePing(false, [8]byte{}))
	client.ok(client.WriteSettings(http2.Setting{ID: 1}, http2.Setting{ID: 2, Val: 1}, http2.Setting{ID: 4, Val: 7}, http2.Setting{ID: 0xfe03, Val: 1}))
	client.head(1, false, ordered)
	client.ok(client.WriteDataPadded(1, false, []byte("a"), make([]byte, 8)))
	client.head(1, true, "unannounced|trailer")
	client.head(3, true, allowedHead)
	client.ok(client.WriteWindowUpdate(0, 5))
	server.expect("PING 0", "SETTINGS 0 4=7", "HEADERS 1 "+ordered, "DATA 1 10", "HEADERS 1 unannounced|trailer!", "HEADERS 3 "+allowedHead+"!", "WINDOW_UPDATE 0 5")

	client.ReadMetaHeaders = hpack.NewDecoder(0, nil)
	server.head(1, false, ":status|103|link|a|link|a")
	server.ok(server.WriteRSTStream(1, http2.ErrCodeRefusedStream))
	server.ok(server.WriteSettingsAck())
	server.ok(server.WritePing(true, [8]byte{}))
	server.ok(server.WriteGoAway(1, http2.ErrCodeEnhanceYourCalm, []byte("too_many_pings")))
	client.expect("HEADERS 1 :status|103|link|a|link|a", "RST_STREAM 1 REFUSED_STREAM", "SETTINGS 0!", "PING 0!", "GOAWAY 0 1 ENHANCE_YOUR_CALM too_many_pings")
	require.Zero(t, r.config.Requests.Used())
	require.Len(t, r.guard.TakeLog(), 2)
}

func TestALateServerGetsWhatTheClientHasAnnounced(t *testing.T) {
	l := listen(t)
	client := newRawEnd(t, newRig(t, l.Addr().String()).send(http2.ClientPreface))
	client.ok(client.WriteSettings(http2.Setting{ID: 4, Val: 50}))
	client.ok(client.WriteSettings(http2.Setting{ID: 4, Val: 60}))
	client.head(1, true, deniedHead)
	client.ok(client.WriteWindowUpdate(0, 114))
	client.ok(client.WritePing(false, [8]byte{}))
	client.expect("SETTINGS 0 3=1 6=1048576", "SETTINGS 0!", "SETTINGS 0!", "HEADERS 1 "+denialHead, "DATA 1 14!", "PING 0!")
	client.head(3, true, allowedHead)
	client.ok(client.WriteSettingsAck())
	client.ok(client.WritePing(false, [8]byte{}))
	server := acceptRaw(t, l)
	server.expect("SETTINGS 0 2=0 6=1048576 4=60", "WINDOW_UPDATE 0 100", "HEADERS 3 "+allowedHead+"!", "PING 0")
	server.ok(server.WriteSettings())
	server.ok(server.WriteSettingsAck())
	server.ok(server.WritePing(true, [8]byte{}))
	client.expect("SETTINGS 0 3=2147483647", "PING 0!")
}

func TestADenialHasABodyWhereTheWindowAllows(t *testing.T) {
	_, client, server := rawPair(t)
	client.head(1, true, allowedHead)
	client.head(3, true, deniedHead)
	client.expect("HEADERS 3 "+denialHead, "DATA 3 14!")
	for i := range 4 { // all that the server may send
		server.ok(server.WriteData(1, i == 3, make([]byte, maxFrame-i/3)))
	}
	client.expect("DATA 1 16384", "DATA 1 16384", "DATA 1 16384", "DATA 1 16369")
	client.head(5, false, deniedHead) // its upload never ends
	client.expect("HEADERS 5 "+denialHead+"!", "RST_STREAM 5 NO_ERROR")
	client.ok(client.WriteWindowUpdate(0, 20))
	client.expect("DATA 1 14!")
	server.expect("HEADERS 1 "+allowedHead+"!", "WINDOW_UPDATE 0 6")
}

// outcomeOf returns the head that the server gets, or else the proxy's answer.
func outcomeOf(client, server *rawEnd, id uint32, fields string) (outcome string) {
	client.head(id, true, fields)
	server.untilPing(client, func(f http2.Frame) { outcome = strings.TrimSuffix(strings.SplitN(describeFrame(f), " ", 3)[2], "!") })
	client.untilPing(server, func(f http2.Frame) {
		if head, ok := f.(*http2.MetaHeadersFrame); ok {
			outcome += head.PseudoValue("status")
		} else if f.Header().Type == http2.FrameRSTStream {
			outcome += "reset"
		}
	})
	return outcome
}

func TestHeadsThatAServerCouldMisreadAreRefused(t *testing.T) {
	r, client, server := usedPair(t, http2.Setting{ID: http2.SettingEnableConnectProtocol, Val: 1})
	const extended = ":method|CONNECT|:scheme|http|:authority|ok|:path|/public/a|:protocol|"
	id := uint32(3)
	check := func(fields, want string) {
		require.Equal(t, want, outcomeOf(client, server, id, fields), "%.200s", fields)
		id += 2
	}
	for _, more := range []string{"|host|", "|host|ok|host|other", "|host|ok/private?", "|content-length|5", "|content-length|0|content-length|0", "|transfer-encoding|chunked", "|content_length|0",
		"|connection|close", "|upgrade|h2c", "|te|chunked", " HTTP/1.1", "|:protocol|websocket"} {
		check(allowedHead+more, "400")
	}
	check(strings.Replace(allowedHead, "http", "http://ok/private?", 1), "400")
	check(postFields+"http://ok/public/a", "400")
	check(":method|CONNECT|:authority|ok|:path|/public/a", "400")
	check(allowedHead+strings.Repeat("|x|"+strings.Repeat("x", 1000), 70), "431")
	check(allowedHead+"|:path|/private", "reset")
	check(allowedHead+"|x|a\r\nb", "reset")
	check(":method|CONNECT|:authority|ok", "403")
	check(allowedHead+"|host|other", "403")
	check(strings.Replace(allowedHead, "|ok|", "|other|", 1)+"|host|ok", "403")
	check(strings.Replace(allowedHead, "|ok|", "||", 1)+"|host|ok", "400")
	check(deniedHead+"|host|OK", "403")
	check(allowedHead+"|host|OK", allowedHead+"|host|OK")
	check(extended+"other", "403")
	check(extended+"websocket", extended+"websocket")

	list := strings.Replace(allowedHead, "|ok|", "|ok,192.0.2.1:1,[::1]:2|", 1)
	check(list, "403")
	r.rules(types.HTTPMatch{Path: public.Path})
	check(list, list)
	check(allowedHead+"|host|other", allowedHead+"|host|other")

	r.rules(types.HTTPMatch{Headers: []types.HeaderMatch{{Name: "Cookie", Value: "a; b"}, {Name: "X-User", Value: "guest", Mismatch: types.MismatchReplace}}})
	check(allowedHead+"|cookie|a", "403")
	check(allowedHead+"|cookie|a|x_user|admin|cookie|b", allowedHead+"|cookie|a|cookie|b|x-user|guest")
	client.head(id, false, allowedHead+"|cookie|a; b")
	client.head(id, true, "x-user|admin")
	server.expect(fmt.Sprint("HEADERS ", id, " ", allowedHead, "|cookie|a; b|x-user|guest"), fmt.Sprint("RST_STREAM ", id, " CANCEL"))
}

func TestTheTricksOfHTTP1ReachNothingMoreInHTTP2(t *testing.T) {
	_, client, server := usedPair(t)
	passed := 0
	for i, c := range tricks(t) {
		length := http1.HeadLength([]byte(c.bytes), 0)
		if length == 0 {
			continue
		}
		request, _ := http1.ParseRequest([]byte(c.bytes[:length]))
		fields := fmt.Sprintf(":method|%s|:scheme|http|:path|%s", request.Method, request.Target)
		for name, value := range request.Head.Fields() {
			fields += "|" + strings.ToLower(name) + "|" + value
		}
		if strings.HasPrefix(outcomeOf(client, server, uint32(2*i+3), fields), ":method") {
			passed++
			require.NotRegexp(t, "^403", c.statuses, c.name)
			require.Regexp(t, "^(GET|POST) /public/", request.Method+" "+request.Target, c.name)
		}
	}
	require.Greater(t, passed, 5)
}

// Each pair of bytes is a frame of the client. The server sees only allowed streams, and no window loses a byte.
func FuzzHTTP2Frames(f *testing.F) {
	for seed := range 100 {
		script := make([]byte, 300)
		_, _ = rand.NewChaCha8([32]byte{byte(seed)}).Read(script)
		f.Add(script)
	}
	f.Fuzz(func(t *testing.T, script []byte) {
		r, client, server := usedPair(t)
		allowed, next, uploads, credit := map[uint32]bool{0: true}, uint32(3), 0, 0
		for script = script[:min(len(script), 400)]; len(script) > 1; script = script[2:] {
			kind, ends, n := script[0]%8, script[0] > 180, int(script[1])
			id := uint32(max(1, int(next)-2-n%4*2))
			switch kind {
			case 0, 1:
				allowed[next] = kind == 0
				client.head(next, ends, []string{allowedHead, deniedHead}[kind]+[]string{"", "|content-length|100", "|expect|100-continue", "|content-type|application/grpc"}[n%4])
				next += 2
			case 2, 3:
				client.ok(client.WriteDataPadded(id, ends, make([]byte, n), make([]byte, n%3)))
				uploads += n + n%3 + 1
			case 4:
				client.head(id, ends, []string{"trailer-of|client", "x|a\r\nb"}[n/128])
			case 5:
				client.ok(client.WriteRSTStream(id, http2.ErrCodeCancel))
			case 6:
				client.ok(client.WriteWindowUpdate(0, uint32(n+1)))
				credit += n + 1
			case 7:
				client.ok(client.WriteRawFrame(http2.FrameType(0x20+n/2), 0, id, []byte("unknown")))
			}
		}
		for id := uint32(1); id < next; id += 2 {
			client.ok(client.WriteRSTStream(id, http2.ErrCodeCancel))
		}
		client.ok(client.WriteWindowUpdate(0, maxDebt))
		account := func(f http2.Frame, data, updates *int) {
			if update, ok := f.(*http2.WindowUpdateFrame); ok && update.StreamID == 0 {
				*updates -= int(update.Increment)
			} else if f.Header().Type == http2.FrameData {
				*data -= int(f.Header().Length)
			}
		}
		server.untilPing(client, func(f http2.Frame) {
			require.True(t, allowed[f.Header().StreamID] && f.Header().Type < 0x20 && !strings.Contains(describeFrame(f), "private"), describeFrame(f))
			account(f, &uploads, &credit)
		})
		client.untilPing(server, func(f http2.Frame) { account(f, &credit, &uploads) })
		require.Equal(t, []int{0, -maxDebt, 0}, []int{uploads, credit, r.config.Requests.Used()})
	})
}

// No bytes of a server crash the relay or keep a request's place.
func FuzzHTTP2ServerBytes(f *testing.F) {
	f.Add([]byte(inHTTP2(":status|200")[len(http2.ClientPreface):]))
	f.Fuzz(func(t *testing.T, frames []byte) {
		r, client, server := rawPair(t)
		client.head(1, false, allowedHead)
		server.expect("HEADERS 1 " + allowedHead)
		_, _ = server.conn.Write(frames[:min(len(frames), initialWindow)])
		_ = server.conn.CloseWrite()
		_, err := io.Copy(io.Discard, client.conn)
		require.False(t, os.IsTimeout(err))
		client.ok(client.conn.Close())
		require.Eventually(t, func() bool { return r.config.Requests.Used() == 0 }, patience, time.Millisecond)
	})
}

func TestADialledServerDecidesHowLongItsClientMayBeSilent(t *testing.T) {
	bothVersions(t, func(t *testing.T, http2 bool) {
		servers := make(chan *http.Server, 1)
		r := newRig(t, origin(t, func(_ http.ResponseWriter, r *http.Request) {
			servers <- r.Context().Value(http.ServerContextKey).(*http.Server)
		}), func(c *Config) { c.HeaderTimeout = time.Second })
		r.early.Store(true)
		silent, late := r.send(""), connect(t, r.addr, http2)
		time.Sleep(1200 * time.Millisecond)
		require.Equal(t, 200, late.status("/public/a", nil))
		require.NoError(t, (<-servers).Close())
		_, err := silent.Read(make([]byte, 1))
		require.ErrorIs(t, err, io.EOF)
		require.NoError(t, silent.Close())
	})
}

func TestAPodMayOpenAConnectionLongBeforeItsFirstRequest(t *testing.T) {
	r := newRig(t, origin(t, hello), func(c *Config) { c.HeaderTimeout = time.Millisecond })
	r.row.Store(&guard.Row{Egress: end(1)})
	c := connect(t, r.addr, false)
	time.Sleep(100 * time.Millisecond)
	require.Equal(t, 200, c.status("/public/a", nil))
}

func TestThePROXYProtocolIsRefusedByName(t *testing.T) {
	r := newRig(t, "127.0.0.1:1")
	for _, header := range []string{"PROXY TCP4 192.0.2.1 192.0.2.2 1 2~", "~~\x00~QUIT\n\x20\x00\x00\x00"} {
		require.Equal(t, "400", r.play(expand(header)))
		require.Contains(t, r.guard.TakeLog()[0].Reason, "PROXY protocol")
	}
}
