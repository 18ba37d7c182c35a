package l7

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/websocket"

	"github.com/weirnet/weir/cli/lab"
)

// patience bounds the wait for something that must happen.
const patience = time.Minute

var errForbidden = errors.New("the proxy refused the request")

// A protocol asks for a word on a connection: the path /WORD/x, or the name x.WORD.test. It
// returns the client's address as the server saw it, or errForbidden.
type protocol struct {
	name, network string
	ask           func(c net.Conn, word string) (seen string, err error)
}

var (
	http1         = protocol{"HTTP1", "tcp", askHTTP1}
	webSockets    = protocol{"WebSocket", "tcp", askWebSocket}
	dnsUDP        = protocol{"DNS-UDP", "udp", askDNS}
	dnsProtocols  = []protocol{dnsUDP, {"DNS-TCP", "tcp", askDNS}}
	httpProtocols = []protocol{http1, {"h2c", "tcp", askH2C}, {"gRPC-unary", "tcp", askGRPC(grpcUnary)}, {"gRPC-stream", "tcp", askGRPC(grpcStream)}, webSockets}
)

func dial(from lab.Netns, network string, to netip.AddrPort) (c net.Conn, err error) {
	d := net.Dialer{Timeout: patience, KeepAlive: -1} // an idle connection must stay silent, however slow the test is
	if network == "tcp" && slices.Contains(slices.Concat(nearService, farService, translated), to.Addr()) {
		d.LocalAddr = &net.TCPAddr{} // a port of its own, or it could collide with a direct connection to the backend
	}
	err = from.Do(func() (err error) {
		if c, err = d.Dial(network, to.String()); err != nil {
			return err
		}
		return c.SetDeadline(time.Now().Add(patience))
	})
	return c, err
}

// once asks on a new connection.
func (p protocol) once(from lab.Netns, to netip.AddrPort, word string) error {
	c, err := dial(from, p.network, to)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = p.ask(c, word)
	return err
}

func bodyOf(r *http.Response, err error) (string, error) {
	if err != nil {
		return "", err
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	switch r.StatusCode {
	case http.StatusOK:
		return string(body), err
	case http.StatusForbidden:
		return "", errForbidden
	}
	return "", fmt.Errorf("%s: %s", r.Status, body)
}

func askHTTP1(c net.Conn, word string) (string, error) {
	if _, err := fmt.Fprintf(c, "GET /%s/x HTTP/1.1\r\nHost: server\r\n\r\n", word); err != nil {
		return "", err
	}
	return bodyOf(http.ReadResponse(bufio.NewReader(c), nil))
}

func h2c(c net.Conn) *http.Client {
	t := &http.Transport{Protocols: new(http.Protocols), DialContext: func(context.Context, string, string) (net.Conn, error) { return c, nil }}
	t.Protocols.SetUnencryptedHTTP2(true)
	return &http.Client{Transport: t} // c has a deadline
}

func askH2C(c net.Conn, word string) (string, error) {
	return bodyOf(h2c(c).Get("http://server/" + word + "/x"))
}

func writeMessage(w io.Writer, text string) {
	w.Write(append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(text))), text...))
}

func readMessage(r io.Reader) (string, error) {
	var head [5]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return "", err
	}
	text, err := io.ReadAll(io.LimitReader(r, int64(binary.BigEndian.Uint32(head[1:]))))
	return string(text), err
}

func openWebSocket(c net.Conn, word string) (*websocket.Conn, error) {
	config, _ := websocket.NewConfig("ws://server/"+word+"/x", "http://client")
	var answer strings.Builder
	ws, err := websocket.NewClient(config, struct {
		io.Reader
		io.WriteCloser
	}{io.TeeReader(c, &answer), c})
	if strings.HasPrefix(answer.String(), "HTTP/1.1 403") {
		return nil, errForbidden
	}
	return ws, err
}

func ping(ws *websocket.Conn) (string, error) {
	writeMessage(ws, "ping")
	return readMessage(ws)
}

func askWebSocket(c net.Conn, word string) (string, error) {
	ws, err := openWebSocket(c, word)
	if err != nil {
		return "", err
	}
	return ping(ws)
}

func exchange(c net.Conn, query *dns.Msg) (*dns.Msg, error) {
	conn := &dns.Conn{Conn: c, UDPSize: dns.MaxMsgSize}
	if err := conn.WriteMsg(query); err != nil {
		return nil, err
	}
	answer, err := conn.ReadMsg()
	switch {
	case err != nil:
		return nil, err
	case answer.Rcode == dns.RcodeRefused:
		return nil, errForbidden
	case len(answer.Answer) != 1:
		return nil, fmt.Errorf("wrong answer: %v", answer)
	}
	return answer, nil
}

func askDNS(c net.Conn, word string) (string, error) {
	answer, err := exchange(c, new(dns.Msg).SetQuestion("x."+word+".test.", dns.TypeTXT))
	if err != nil {
		return "", err
	}
	return answer.Answer[0].(*dns.TXT).Txt[0], nil
}

// answerMessages answers each message with the client's address.
func answerMessages(r io.Reader, w io.Writer, client string) {
	for _, err := readMessage(r); err == nil; _, err = readMessage(r) {
		writeMessage(w, client)
	}
}

// server answers all protocols. No request for the word "secret" may reach it.
type server struct{ t testing.TB }

func (s server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch {
	case strings.Contains(r.URL.Path, "secret"):
		s.t.Errorf("a forbidden request of %s reached the server", r.RemoteAddr)
	case r.Header.Get("Upgrade") != "":
		websocket.Handler(func(ws *websocket.Conn) { answerMessages(ws, ws, r.RemoteAddr) }).ServeHTTP(w, r)
	case r.Method == http.MethodPost:
		body, _ := io.ReadAll(r.Body)
		w.Write(body)
	case r.Method == http.MethodPut:
		io.Copy(io.Discard, r.Body)
	case r.URL.RawQuery != "":
		answerOddly(w, r)
	default:
		io.WriteString(w, r.RemoteAddr)
	}
}

// answerOddly obeys the query: head and body are delays, and close ends the connection. A
// surplus byte makes the proxy drop that connection, but keep the client's.
func answerOddly(w http.ResponseWriter, r *http.Request) {
	control := http.NewResponseController(w)
	if r.URL.Query().Has("close") {
		c, _, _ := control.Hijack()
		fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s!", len(r.RemoteAddr), r.RemoteAddr)
		c.Close()
		return
	}
	w.Header().Set("Content-Length", fmt.Sprint(len(r.RemoteAddr)))
	for _, part := range [][2]string{{"head", ""}, {"body", r.RemoteAddr}} {
		delay, _ := time.ParseDuration(r.FormValue(part[0]))
		time.Sleep(delay)
		io.WriteString(w, part[1])
		control.Flush()
	}
}

// ServeDNS answers TXT with the client's address, and A and AAAA with the address that nameOf
// has put into the name. It repeats the query's additional records.
func (s server) ServeDNS(w dns.ResponseWriter, query *dns.Msg) {
	q, data := query.Question[0], w.RemoteAddr().String()
	if strings.Contains(q.Name, "secret") {
		s.t.Errorf("a forbidden query of %s reached the server", data)
	}
	if label, _, _ := strings.Cut(q.Name, "."); q.Qtype != dns.TypeTXT {
		data = strings.NewReplacer("-", ".", "x", ":").Replace(label)
	}
	answer := new(dns.Msg).SetReply(query)
	if record, err := dns.NewRR(fmt.Sprintf("%s 3600 %s %s", q.Name, dns.Type(q.Qtype), data)); err == nil {
		answer.Answer, answer.Extra = []dns.RR{record}, query.Extra
	}
	w.WriteMsg(answer)
}

func nameOf(a netip.Addr, word string) string {
	return strings.NewReplacer(".", "-", ":", "x").Replace(a.String()) + "." + word + ".test."
}

// serve opens DNS and the HTTP ports in a namespace until the test ends.
func serve(t testing.TB, ns lab.Netns, ports ...uint16) {
	web := &http.Server{Handler: server{t}, Protocols: new(http.Protocols)}
	web.Protocols.SetHTTP1(true)
	web.Protocols.SetUnencryptedHTTP2(true)
	t.Cleanup(func() { web.Close() })
	require.NoError(t, ns.Do(func() error {
		for _, port := range ports {
			l, err := (&net.ListenConfig{KeepAlive: -1}).Listen(t.Context(), "tcp", fmt.Sprintf("[::]:%d", port))
			if err != nil {
				return err
			}
			go web.Serve(l)
		}
		tcp, err1 := net.Listen("tcp", "[::]:53")
		udp, err2 := net.ListenPacket("udp", "[::]:53")
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		for _, s := range []*dns.Server{{Listener: tcp}, {PacketConn: udp}} {
			s.Handler, s.UDPSize, s.ReadTimeout = server{t}, 8192, patience
			go s.ActivateAndServe()
			t.Cleanup(func() { s.Shutdown() })
		}
		return nil
	}))
}
