package http1

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// stricterInGo has the errors of net/http for messages whose framing is not in doubt: it parses
// URLs, knows one coding, compares lengths as text, reads Trailer, and has shorter lines.
var stricterInGo = regexp.MustCompile(`^parse "|transfer encoding|multiple Content-Length|bad trailer key|too long|long trailer|too much non-data`)

// spaceAfterSize is allowed before an extension (RFC 9112, 7.1.1), but not by net/http.
var spaceAfterSize = regexp.MustCompile(`[ \t];`)

func addSeeds(f *testing.F, start string) {
	for _, rest := range []string{"~next", "Content-Length: 3~~abcnext", "content-length:03~Content-Length: 03~~abc", "A: b~ c\nD:\n\nnext",
		"Transfer-Encoding: chunked~~2;a=\"b\"~ab~0~C: d~~next", "Transfer-Encoding: chunked~Content-Length: 1~~0~~", "Connection: close~Upgrade: a~~"} {
		f.Add([]byte(strings.ReplaceAll(start+rest, "~", "\r\n")), uint8(1))
	}
}

// headOf checks that the end of a head is the same if the bytes arrive one by one.
func headOf(t *testing.T, data []byte) []byte {
	length := 0
	for i := 0; length == 0 && i < min(len(data), 512); i++ {
		length = HeadLength(data[:i+1], i)
	}
	if length == 0 {
		length = HeadLength(data, min(len(data), 512))
	}
	require.Equal(t, HeadLength(data, 0), length)
	return data[:length]
}

// scan returns the bytes that a proxy forwards, and checks that they are the same if they arrive in steps.
func scan(t *testing.T, body *Body, data []byte, step uint8) []byte {
	stepwise, taken := *body, 0
	n, _ := body.Scan(data)
	var err error
	for arrived := 0; arrived < len(data) && err == nil; {
		arrived = min(len(data), arrived+1+int(step))
		var more int
		more, err = stepwise.Scan(data[taken:arrived])
		taken += more
	}
	require.Equal(t, []any{n, body.Done()}, []any{taken, stepwise.Done()})
	return data[:n]
}

// net/http reads the forwarded bytes as one request, with the same parts and the same end.
func FuzzRequestAgainstNetHTTP(f *testing.F) {
	addSeeds(f, "POST /a?b HTTP/1.1~Host: h~")
	addSeeds(f, "GET http://h/a HTTP/1.0~")
	f.Fuzz(func(t *testing.T, data []byte, step uint8) {
		head := headOf(t, data)
		if len(head) == 0 {
			return
		}
		ours, err := ParseRequest(head)
		if err != nil {
			return
		}
		body := scan(t, &ours.Body, data[len(head):], step)
		in := bufio.NewReader(strings.NewReader(string(ours.Head) + string(body)))
		theirs, err := http.ReadRequest(in)
		if err != nil {
			require.Regexp(t, stricterInGo, err.Error())
			return
		}
		require.Equal(t, []string{ours.Method, ours.Target, ours.Proto}, []string{theirs.Method, theirs.RequestURI, theirs.Proto})
		if theirs.URL.Host == "" {
			require.Equal(t, ours.Host, theirs.Host)
		}
		headers := http.Header{}
		for name, value := range ours.Head.Fields() {
			headers.Add(name, value)
		}
		for _, changedByGo := range []string{"Host", "Content-Length", "Transfer-Encoding", "Trailer", "Cache-Control"} {
			headers[changedByGo], theirs.Header[changedByGo] = nil, nil
		}
		require.Equal(t, theirs.Header, headers)
		if _, err = io.Copy(io.Discard, theirs.Body); err != nil {
			require.True(t, !ours.Body.Done() || stricterInGo.MatchString(err.Error()) || spaceAfterSize.Match(body), err)
			return
		}
		rest, _ := io.ReadAll(in)
		require.True(t, ours.Body.Done())
		require.Empty(t, rest)
	})
}

// Where both accept an answer, they agree on its status and its end.
func FuzzResponseAgainstNetHTTP(f *testing.F) {
	addSeeds(f, "HTTP/1.1 200 OK~")
	addSeeds(f, "HTTP/1.0 304~")
	f.Fuzz(func(t *testing.T, data []byte, step uint8) {
		head, method := headOf(t, data), []string{"HEAD", "GET"}[step%2]
		if len(head) == 0 {
			return
		}
		ours, err := ParseResponse(head, method)
		if err != nil {
			return
		}
		endsAtClose := ours.Body.remaining == untilClose
		forwarded := len(head) + len(scan(t, &ours.Body, data[len(head):], step))
		in := bufio.NewReader(bytes.NewReader(data[:forwarded]))
		theirs, err := http.ReadResponse(in, &http.Request{Method: method})
		if err != nil {
			return
		}
		require.Equal(t, ours.Status, theirs.StatusCode)
		if _, err = io.Copy(io.Discard, theirs.Body); err != nil {
			require.False(t, ours.Body.Done() && errors.Is(err, io.ErrUnexpectedEOF), "net/http waits for more")
			return
		}
		rest, _ := io.ReadAll(in)
		require.Empty(t, rest)
		require.NotEqual(t, endsAtClose, ours.Body.Done())
	})
}

func TestWithKeepsThePlaceAndSpellingOfAHeader(t *testing.T) {
	head := Head("GET / HTTP/1.1\r\na:1\r\nB:2\r\nA:3\r\n\r\n")
	require.EqualValues(t, "GET / HTTP/1.1\r\na: 4\r\na: 5\r\nC: 6\r\n\r\n", head.With("A", "4", "5").With("b").With("C", "6"))
}
