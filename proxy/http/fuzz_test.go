package http

import (
	"bytes"
	"io"
	"net/http"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// fuzzWait ends an exchange whose input is incomplete.
const fuzzWait = 5 * time.Millisecond

// fuzzedRig returns a function that sends bytes on a new connection. It fails if the server has
// seen a forbidden request, or if the proxy keeps the connection.
func fuzzedRig(f *testing.F, answer http.HandlerFunc) func(*testing.T, string) {
	var forbidden atomic.Value
	r := newRig(f, origin(f, func(w http.ResponseWriter, r *http.Request) {
		host, _, _ := strings.Cut(strings.ToLower(r.Host), ":")
		if r.Method != "GET" && r.Method != "POST" || strings.TrimSuffix(host, ".") != "ok" || !strings.HasPrefix(path.Clean(r.URL.Path)+"/", "/public/") {
			forbidden.Store(r.Method + " " + r.Host + " " + r.RequestURI)
		}
		answer(w, r)
	}))
	return func(t *testing.T, input string) {
		r.t = t
		defer func() { r.t = f }()
		r.early.Store(len(input)%2 == 0)
		c := r.send(input)
		c.SetDeadline(time.Now().Add(fuzzWait))
		io.Copy(io.Discard, c)
		c.SetLinger(0)
		c.Close()
		r.awaitClosed()
		require.Nil(t, forbidden.Load())
	}
}

// inHTTP2 makes a connection with one request, from names and values that | separates.
func inHTTP2(fields string) string {
	var block, frames bytes.Buffer
	encoder, framer := hpack.NewEncoder(&block), http2.NewFramer(&frames, nil)
	for words := strings.Split(fields, "|"); len(words) > 1; words = words[2:] {
		encoder.WriteField(hpack.HeaderField{Name: words[0], Value: words[1]})
	}
	framer.WriteSettings()
	framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: block.Bytes(), EndHeaders: true})
	framer.WriteData(1, true, []byte(expand("$BAD")))
	return http2.ClientPreface + frames.String()
}

const postFields = ":method|POST|:scheme|http|:authority|ok|:path|"

// The bytes are HTTP/1 or the frames of HTTP/2.
func FuzzClientBytes(f *testing.F) {
	for _, c := range tricks(f) {
		f.Add(c.bytes)
	}
	f.Add(inHTTP2(postFields + "/public/a"))
	f.Fuzz(fuzzedRig(f, hello))
}

func FuzzHTTP2Fields(f *testing.F) {
	for _, rest := range []string{"/public/a", "/public/../private", "/public/a|:path|/private", "/public/a|host|private", "http://private/public/a",
		"/public/a|content-length|0", "/public/a|transfer-encoding|chunked", "/public/a$H~$BAD", "/public/a|x|y~~$BAD"} {
		f.Add(postFields + expand(rest))
	}
	send := fuzzedRig(f, hello)
	f.Fuzz(func(t *testing.T, fields string) { send(t, inHTTP2(fields)) })
}

// No answer turns a connection into a tunnel for the forbidden request that follows.
func FuzzServerBytes(f *testing.F) {
	for _, rest := range []string{"200 OK~Content-Length: 1~~ab", "200 OK~Transfer-Encoding: chunked~~1~a~0~A: b~~", "100 Continue~~HTTP/1.0 204 OK~~",
		"099 Odd~Content-Length: 0~~", "101 OK~Connection: Upgrade~Upgrade: websocket~~"} {
		f.Add(expand("HTTP/1.1 " + rest))
	}
	var answer atomic.Value
	var tunnelled atomic.Bool
	send := fuzzedRig(f, func(w http.ResponseWriter, _ *http.Request) {
		c, in, _ := http.NewResponseController(w).Hijack()
		defer c.Close()
		io.WriteString(c, answer.Load().(string))
		c.SetDeadline(time.Now().Add(fuzzWait))
		if _, err := in.ReadByte(); err == nil {
			tunnelled.Store(true)
		}
	})
	f.Fuzz(func(t *testing.T, text string) {
		answer.Store(text)
		send(t, expand("GET /public/a$H~$BAD"))
		require.False(t, tunnelled.Load())
	})
}
