package http

import (
	"bufio"
	"io"
	"net/http"
	"os"
	"path"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/proxy/guard"
	"github.com/weirnet/weir/proxy/http/http1"
)

var expand = strings.NewReplacer("~", "\r\n", "$H", " HTTP/1.1\r\nHost: ok\r\n", "$BAD", "GET /private HTTP/1.1\r\nHost: ok\r\n\r\n").Replace

type trick struct{ name, bytes, statuses, served string }

func tricks(t testing.TB) (all []trick) {
	text, err := os.ReadFile("testdata/tricks.txt")
	require.NoError(t, err)
	for line := range strings.Lines(string(text)) {
		if line[0] == '#' {
			continue
		}
		f := strings.Split(line, " |")
		bytes, err := strconv.Unquote(`"` + f[1][1:] + `"`)
		require.NoError(t, err, line)
		all = append(all, trick{f[0], expand(bytes), f[2][1:], strings.TrimSpace(f[3])})
	}
	return all
}

// play sends bytes and returns the statuses of all answers. A last request with an unknown
// expectation (status 417) marks the end.
func (r *rig) play(bytes string) string {
	c := r.send(bytes + expand("GET /$HExpect: end~~"))
	defer c.Close()
	var statuses []string
	for in := bufio.NewReader(c); ; {
		answer, err := http.ReadResponse(in, nil)
		if err != nil || answer.StatusCode == http.StatusExpectationFailed {
			return strings.Join(statuses, " ")
		}
		statuses = append(statuses, strconv.Itoa(answer.StatusCode))
		io.Copy(io.Discard, answer.Body)
	}
}

func TestTricksGetTheirVerdicts(t *testing.T) {
	seen := make(chan string, 100)
	r := newRig(t, origin(t, func(_ http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadAll(r.Body); err == nil {
			seen <- r.Method + " " + r.RequestURI
			assert.Equal(t, "ok", r.Host)
			assert.Empty(t, r.Trailer)
			assert.NotEqual(t, "h2c", r.Header.Get("Upgrade"))
		}
	}))
	for _, c := range tricks(t) {
		assert.Equal(t, c.statuses, r.play(c.bytes), c.name)
		var served []string
		for len(seen) > 0 {
			served = append(served, <-seen)
		}
		assert.Equal(t, c.served, strings.Join(served, ", "), c.name)
	}
}

// The bytes for the server are exactly one request, and it is the one that the rules allowed.
func FuzzForwardedRequest(f *testing.F) {
	for _, c := range tricks(f) {
		f.Add(c.bytes)
	}
	r := newRig(f, "127.0.0.1:1")
	c := &conn{server: r.Server, flow: r.guard.Flow(guard.Tuple{})}
	f.Fuzz(func(t *testing.T, bytes string) {
		length := http1.HeadLength([]byte(bytes), 0)
		if length == 0 {
			return
		}
		request, err := http1.ParseRequest([]byte(bytes[:length]))
		e := &exchange{request: request}
		defer e.release()
		if err != nil || e.start(c, request.Proto, request.Method, request.Target, request.Host) != nil || e.admit() != nil {
			return
		}
		n, _ := request.Body.Scan([]byte(bytes[length:]))
		server := bufio.NewReader(strings.NewReader(string(e.request.Head) + bytes[length:length+n]))
		got, err := http.ReadRequest(server)
		if err != nil { // the fuzz targets of the parser list the causes
			return
		}
		require.Equal(t, []string{request.Method, e.received.Host, request.Target}, []string{got.Method, got.Host, got.RequestURI})
		require.True(t, strings.HasPrefix(path.Clean(got.URL.Path)+"/", "/public/"))
		if _, err = io.ReadAll(got.Body); err == nil {
			require.True(t, request.Body.Done())
			rest, _ := io.ReadAll(server)
			require.Empty(t, rest)
		}
	})
}
