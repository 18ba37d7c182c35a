package http

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/policy/types"
)

// peer is a client or a server whose bytes the test writes.
type peer struct {
	*net.TCPConn
	t  *testing.T
	in *bufio.Reader
}

const emptyAnswer = "HTTP/1.1 200 OK~Content-Length: 0~~"

// playBoth returns a client that has sent text, and a function that accepts at the server.
func playBoth(t *testing.T, text string) (peer, func() peer) {
	_, client, accept := playUnder(t, public, text)
	return client, accept
}

func playUnder(t *testing.T, rule types.HTTPMatch, text string) (*rig, peer, func() peer) {
	wrap := func(c net.Conn, err error) peer {
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		c.SetDeadline(time.Now().Add(patience))
		return peer{c.(*net.TCPConn), t, bufio.NewReader(c)}
	}
	l := listen(t).(*net.TCPListener)
	l.SetDeadline(time.Now().Add(patience))
	r := newRig(t, l.Addr().String())
	r.rules(rule)
	return r, wrap(r.send(expand(text)), nil), func() peer { return wrap(l.Accept()) }
}

func (p peer) say(text string) peer { io.WriteString(p, expand(text)); return p }

func (p peer) awaitRequest() peer {
	_, err := http.ReadRequest(p.in)
	require.NoError(p.t, err)
	return p
}

func (p peer) awaitStatus(want int) peer {
	answer, err := http.ReadResponse(p.in, nil)
	require.NoError(p.t, err)
	require.Equal(p.t, want, answer.StatusCode)
	return p
}

func (p peer) awaitClose() {
	_, err := p.in.ReadByte()
	require.ErrorIs(p.t, err, io.EOF)
}

func TestAnIdleConnectionToTheServerIsReusedAndItsEndReachesTheClient(t *testing.T) {
	client, accept := playBoth(t, "GET /public/a$H~")
	server := accept()
	for _, pause := range []time.Duration{0, 50 * time.Millisecond, 200 * time.Millisecond} {
		server.awaitRequest().say("HTTP/1.1 103 Early Hints~~" + emptyAnswer)
		time.Sleep(pause)
		client.awaitStatus(103).awaitStatus(200).say("GET /public/a$H~")
	}
	server.awaitRequest().say(emptyAnswer).CloseWrite()
	server.awaitClose()
	client.awaitStatus(200).awaitClose()
}

func TestASurplusAnswerNeverAnswersTheNextRequest(t *testing.T) {
	client, accept := playBoth(t, "GET /public/a$H~GET /public/b$H~")
	accept().awaitRequest().say(emptyAnswer + "HTTP/1.1 418 Surplus~~").awaitClose()
	accept().awaitRequest().say(emptyAnswer)
	client.awaitStatus(200).awaitStatus(200)
}

// Clients repeat a request after such an end, but not after status 503.
func TestAClientSeesItsServerCloseAUsedConnectionWithoutAnAnswer(t *testing.T) {
	for _, method := range []string{"GET", "POST"} {
		client, accept := playBoth(t, "GET /public/a$H~"+method+" /public/b$H~")
		accept().awaitRequest().say(emptyAnswer).awaitRequest().Close()
		client.awaitStatus(200).awaitClose()
	}
}

func TestAnUnfinishedUploadIsStreamedAndItsConnectionIsNotReused(t *testing.T) {
	client, accept := playBoth(t, "POST /public/a$HContent-Length: 9~~x")
	server := accept().awaitRequest()
	_, err := server.in.ReadByte()
	require.NoError(t, err)
	server.say("HTTP/1.1 413 Too Large~Content-Length: 0~~").awaitClose()
	client.awaitStatus(413)
}

func TestTheServerLearnsThatTheClientHasLeft(t *testing.T) {
	client, accept := playBoth(t, "GET /public/a$H~")
	server := accept().awaitRequest()
	client.Close()
	server.awaitClose()
}

func TestTheHeadOfAnAnswerIsLimited(t *testing.T) {
	client, accept := playBoth(t, "GET /public/a$H~")
	accept().awaitRequest().say("HTTP/1.1 200 OK~X: " + strings.Repeat("x", maxAnswerHead))
	client.awaitStatus(503)
}

func TestShedClosesTheBusiestConnection(t *testing.T) {
	r := newRig(t, origin(t, func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor == 2 {
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		}
	}))
	require.Zero(t, r.Shed())
	modest, busy := connect(t, r.addr, false), connect(t, r.addr, true)
	require.Equal(t, 200, modest.status("/public/a", nil))
	busy.do("GET", "/public/a", nil, nil)
	stream := busy.do("GET", "/public/a", nil, nil)
	require.Equal(t, 1, r.Shed())
	_, err := io.ReadAll(stream.Body)
	require.Error(t, err)
	require.Equal(t, 200, modest.status("/public/a", nil))
}
