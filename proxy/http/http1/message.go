package http1

import (
	"errors"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// Error says why a message is refused.
type Error struct {
	Status int // for the answer to a request
	Reason string
}

func (e *Error) Error() string { return e.Reason }

func malformed(reason string) error { return &Error{http.StatusBadRequest, reason} }

// ErrNotHTTP is the error for a request line that is none.
var ErrNotHTTP = malformed("the client sent no valid HTTP request; HTTP rules cannot read TLS")

var (
	errLongList = malformed("a header that controls the connection is too long")
	errLongLine = malformed("a trailer or the size line of a chunk is too long")
)

// IsTooLong reports whether a message was refused at a limit of this package, though it may be valid.
func IsTooLong(err error) bool { return errors.Is(err, errLongList) || errors.Is(err, errLongLine) }

// Message holds what requests and answers have in common.
type Message struct {
	Head    Head
	Proto   string // "HTTP/1.0" or "HTTP/1.1"
	Upgrade List
	Codings List  // of Transfer-Encoding
	Length  int64 // of Content-Length; -1: there is none
	Body    Body
}

// readFraming takes note of a header line, if Message has a field for it.
func (m *Message) readFraming(name, value string) error {
	switch {
	case equalFold(name, "Upgrade"):
		return m.Upgrade.add(value)
	case equalFold(name, "Transfer-Encoding"):
		if value == "" {
			return malformed("Transfer-Encoding is empty")
		}
		return m.Codings.add(value)
	case equalFold(name, "Content-Length"):
		n, err := strconv.ParseUint(value, 10, 63)
		if err != nil || (m.Length >= 0 && m.Length != int64(n)) {
			return malformed("Content-Length is not one decimal number")
		}
		m.Length = int64(n)
	}
	return nil
}

// Request is a checked head of a request.
type Request struct {
	Message
	Method, Target, Host string
	Connection, Expect   List
}

var (
	absoluteTarget = regexp.MustCompile(`^[A-Za-z][-+.A-Za-z0-9]*://`)
	knownCodings   = regexp.MustCompile(`^((x-)?(gzip|deflate|compress)[ \t]*,[ \t]*)*chunked$`)
)

// ParseRequest checks a head of the length that HeadLength gave. Beside an *Error it returns the
// parts that could be read.
func ParseRequest(p []byte) (r Request, err error) {
	r.Head = newHead(p)
	r.Length = -1
	if err := r.readRequestLine(); err != nil {
		return r, err
	}

	hosts := 0
	for name, value := range r.Head.Fields() {
		switch {
		case !isField(name, value):
			err = malformed("a header line is malformed")
		case equalFold(name, "Host"):
			r.Host = value
			hosts++
		case equalFold(name, "Connection"):
			err = r.Connection.add(value)
		case equalFold(name, "Expect"):
			err = r.Expect.add(value)
		case equalFold(name, "Content_Length"), equalFold(name, "Transfer_Encoding"):
			err = malformed("a header could be mistaken for the length of the body")
		default:
			err = r.readFraming(name, value)
		}
		if err != nil {
			return r, err
		}
	}

	needsHost := r.Proto == "HTTP/1.1" && r.Method != http.MethodConnect
	if hosts > 1 || (hosts == 0 && needsHost) {
		return r, malformed("a request needs exactly one Host header")
	}
	r.Body, err = r.framing()
	return r, err
}

func isField(name, value string) bool {
	return httpguts.ValidHeaderFieldName(name) && httpguts.ValidHeaderFieldValue(value)
}

func isVersion(s string) bool { return s == "HTTP/1.1" || s == "HTTP/1.0" }

func (r *Request) readRequestLine() error {
	line, _ := r.Head.split()
	method, rest, _ := strings.Cut(line, " ")
	target, proto, _ := strings.Cut(rest, " ")
	if !httpguts.ValidHeaderFieldName(method) || target == "" || !isVersion(proto) {
		return ErrNotHTTP
	}
	r.Method = method
	r.Target = target
	r.Proto = proto

	switch {
	case strings.ContainsFunc(target, func(c rune) bool { return c < ' ' || c == 0x7f }):
		return malformed("the path has a control character")
	case method == http.MethodConnect && target[0] != '/' && strings.ContainsAny(target, "/?#"):
		return malformed("the target of CONNECT is not a host with a port")
	case target[0] != '/' && target != "*" && method != http.MethodConnect && !absoluteTarget.MatchString(target):
		return malformed("the path does not start with /")
	}
	return nil
}

func (r *Request) framing() (Body, error) {
	switch {
	case r.Connection.Has("Content-Length") || r.Connection.Has("Transfer-Encoding") || r.Connection.Has("Host"):
		return Body{}, malformed("the Connection header would remove the host or the length of the body")
	case r.Method == http.MethodConnect && (r.Length > 0 || r.Codings != ""):
		return Body{}, malformed("CONNECT cannot have a body")
	case r.Codings == "":
		return Body{remaining: max(r.Length, 0)}, nil
	case !r.Codings.Is("chunked") && !knownCodings.MatchString(string(r.Codings)):
		return Body{}, &Error{http.StatusNotImplemented, "the transfer encoding is not known"}
	case r.Length >= 0 || r.Proto == "HTTP/1.0":
		return Body{}, malformed("Transfer-Encoding beside Content-Length, or in HTTP/1.0, leaves the length of the body open")
	}
	return Body{next: sizeLine, strict: true}, nil
}

// Response is the head of an answer.
type Response struct {
	Message
	Status int
	Tunnel bool // the bytes after the head are no longer HTTP
}

// ParseResponse reads a head of the length that HeadLength gave. method is that of the request.
func ParseResponse(p []byte, method string) (r Response, err error) {
	r.Head = newHead(p)
	r.Length = -1

	line, _ := r.Head.split()
	proto, rest, _ := strings.Cut(line, " ")
	code, _, _ := strings.Cut(strings.TrimLeft(rest, " "), " ")
	r.Status, _ = strconv.Atoi(code)
	if !isVersion(proto) || len(code) != 3 || r.Status < 100 {
		return r, malformed("the status line is malformed")
	}
	r.Proto = proto

	for name, value := range r.Head.Fields() {
		if err := r.readFraming(name, value); err != nil {
			return r, err
		}
	}

	r.Tunnel = r.Status == http.StatusSwitchingProtocols || (method == http.MethodConnect && r.Status/100 == 2)
	last := trimSpace(string(r.Codings[strings.LastIndexByte(string(r.Codings), ',')+1:]))
	coded := r.Codings != "" && !r.Codings.Is("identity") && r.Proto == "HTTP/1.1"

	switch {
	case r.Tunnel, method == http.MethodHead, r.Status/100 == 1, r.Status == http.StatusNoContent, r.Status == http.StatusNotModified:
	case coded && equalFold(last, "chunked"):
		r.Body.next = sizeLine
	case coded || r.Length < 0:
		r.Body.remaining = untilClose
	default:
		r.Body.remaining = r.Length
	}
	return r, nil
}
