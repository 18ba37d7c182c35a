package http

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/weirnet/weir/pkg/policy/l7"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// request2 is a stream of HTTP/2. It keeps only the short record of its head.
type request2 struct {
	verdict
	id      uint32
	refused *refusal // nil: the server has got the head
	unsent  int64    // of Content-Length; -1: there is none

	// For a refusal.
	grpcType string // the content type, if it is one of gRPC or gRPC-web
	expects  bool
	window   uint32
	patience *time.Timer // for the end of the upload

	// The streamTable guards these. Only readClient sets uploaded.
	uploaded, answered, logged bool
}

func (s *request2) logOnce(status int, reason string) {
	if !s.logged {
		s.logged = true
		s.log(status, reason)
	}
}

func badRequest(reason string) *refusal { return &refusal{http.StatusBadRequest, reason} }

// judgeHead also takes the actions of header rules on head. CONNECT with a protocol counts as its form in HTTP/1:
// GET with an upgrade.
func judgeHead(c *conn, head *http2.MetaHeadersFrame, extendsConnect bool) *request2 {
	s := &request2{id: head.StreamID, unsent: -1, uploaded: head.StreamEnded()}
	method := head.PseudoValue("method")
	protocol := head.PseudoValue("protocol")
	if method == http.MethodConnect && protocol != "" {
		method = http.MethodGet
	}
	hosts := s.readFields(head)

	s.refused = s.start(c, "HTTP/2.0", method, head.PseudoValue("path"), cmp.Or(hosts...))
	switch {
	case s.refused != nil:
	case head.Truncated:
		s.refused = &refusal{http.StatusRequestHeaderFieldsTooLarge, "the head of the request is too large"}
	case isRestricted(s.sides):
		s.refused = s.preventSmuggling(head, hosts, extendsConnect)
	default:
		_ = s.checkHosts(head, hosts) // so that audit mode names a second host that the rules would deny
	}
	if s.refused == nil {
		s.refused = s.admit(head, protocol)
	}
	s.received = l7.Received{}
	return s
}

// readFields notes what a refusal needs, and returns the values of :authority and Host.
func (s *request2) readFields(head *http2.MetaHeadersFrame) (hosts []string) {
	for _, f := range head.Fields {
		switch f.Name {
		case ":authority", "host":
			hosts = append(hosts, f.Value)
		case "content-type":
			if strings.HasPrefix(f.Value, "application/grpc") {
				mediaType, _, _ := strings.Cut(f.Value, ";")
				s.grpcType = clip(strings.TrimSpace(mediaType), 128)
			}
		case "expect":
			s.expects = true
		}
	}
	return hosts
}

// preventSmuggling refuses a head that a server could misread, above all one that converts it to HTTP/1. Where
// every request is allowed, that is left to the server.
func (s *request2) preventSmuggling(head *http2.MetaHeadersFrame, hosts []string, extendsConnect bool) *refusal {
	if isLarge(head) {
		s.conn.count(wire.LimitRequestHeadSize)
		return &refusal{errHeadTooLong.Status, errHeadTooLong.Reason}
	}

	return cmp.Or(s.checkFields(head), s.checkHosts(head, hosts), checkTarget(head, extendsConnect))
}

func (s *request2) checkFields(head *http2.MetaHeadersFrame) *refusal {
	for i, f := range head.Fields {
		switch f.Name {
		case "content-length":
			n, err := strconv.ParseUint(f.Value, 10, 63)
			if err != nil || s.unsent >= 0 || (n > 0 && s.uploaded) {
				return badRequest("Content-Length is not the length of the body")
			}
			s.unsent = int64(n)
			head.Fields[i].Value = strconv.FormatUint(n, 10)
		case "content_length", "transfer_encoding":
			return badRequest("a header could be mistaken for the length of the body")
		case "connection", "keep-alive", "proxy-connection", "transfer-encoding", "upgrade":
			return badRequest("HTTP/2 forbids the header " + f.Name)
		case "te":
			if f.Value != "" && !strings.EqualFold(f.Value, "trailers") {
				return badRequest("HTTP/2 allows only trailers in the header te")
			}
		}
	}
	return nil
}

// checkHosts has a Host header that differs from :authority judged too, because servers prefer either.
func (s *request2) checkHosts(head *http2.MetaHeadersFrame, hosts []string) *refusal {
	path := head.PseudoValue("path")
	switch {
	case slices.ContainsFunc(hosts, func(host string) bool { return !httpguts.ValidHostHeader(host) }):
		return badRequest("the host is malformed")
	case len(hosts) < 2, len(hosts) == 2 && hosts[0] == hosts[1]:
		return nil
	case len(hosts) > 2, head.PseudoValue("authority") == "", hosts[1] == "", !strings.HasPrefix(path, "/"):
		return badRequest("the Host header differs from :authority")
	}

	// HTTP/1 has the same two hosts if its target is a URL.
	s.received = l7.Receive(s.received.Method, "http://"+hosts[0]+path, hosts[1], nil)
	return nil
}

func checkTarget(head *http2.MetaHeadersFrame, extendsConnect bool) *refusal {
	method := head.PseudoValue("method")
	scheme := head.PseudoValue("scheme")
	path := head.PseudoValue("path")
	protocol := head.PseudoValue("protocol")

	switch isConnect := method == http.MethodConnect; {
	case protocol != "" && (!isConnect || !extendsConnect):
		return badRequest(":protocol needs the method CONNECT, and a server that has offered it")
	case isConnect && protocol == "":
		if len(head.PseudoFields()) != 2 || head.PseudoValue("authority") == "" {
			return badRequest("CONNECT needs :authority, and no other target")
		}
	case !l7.IsToken(method), !l7.IsToken(scheme), strings.ContainsAny(path, " \t"), path != "*" && !strings.HasPrefix(path, "/"):
		return badRequest("the method, the scheme or the path is malformed")
	}
	return nil
}

func (s *request2) admit(head *http2.MetaHeadersFrame, protocol string) *refusal {
	for _, f := range head.RegularFields() {
		if f.Name == "trailer" && slices.ContainsFunc(strings.Split(f.Value, ","), s.forbidsTrailer) {
			return badRequest("a trailer could replace a header by which the request was judged")
		}
	}

	var sent http.Header
	if reads := headerFilter(s.sides); reads != nil {
		sent = http.Header{}
		for _, f := range head.RegularFields() {
			if reads(f.Name) {
				sent.Add(f.Name, f.Value)
			}
		}
		if crumbs := sent["Cookie"]; len(crumbs) > 1 {
			sent.Set("Cookie", strings.Join(crumbs, "; "))
		}
		if protocol != "" {
			sent.Set("Upgrade", protocol)
		}
	}

	headers := maps.Clone(sent)
	if refused := s.judge(headers); refused != nil {
		return refused
	}
	if protocol != "" && !strings.EqualFold(protocol, "websocket") && !bothEnds(s.sides, s.received.MayUpgrade) {
		s.sides[s.judged-1].Access.Verdict = wire.Denied
		return &refusal{http.StatusForbidden, "another protocol than WebSocket needs a rule that names it in the header Upgrade"}
	}

	if len(s.record.Mismatches) > 0 {
		eachChange(sent, headers, func(name string, values []string) {
			name = strings.ToLower(name)
			head.Fields = slices.DeleteFunc(head.Fields, func(f hpack.HeaderField) bool { return f.Name == name })
			for _, value := range values {
				head.Fields = append(head.Fields, hpack.HeaderField{Name: name, Value: value, Sensitive: true})
			}
		})
	}
	return nil
}

// accepts reports whether a further frame of the client fits the head that was judged.
func (s *request2) accepts(frame http2.Frame) bool {
	switch f := frame.(type) {
	case *http2.DataFrame:
		if s.unsent < 0 {
			return true
		}
		s.unsent -= int64(len(f.Data()))
		return s.unsent == 0 || (s.unsent > 0 && !f.StreamEnded())
	case *http2.MetaHeadersFrame:
		forbidden := func(field hpack.HeaderField) bool { return field.IsPseudo() || s.forbidsTrailer(field.Name) }
		return s.unsent <= 0 && f.StreamEnded() && !f.Truncated && !slices.ContainsFunc(f.Fields, forbidden)
	}
	return true
}

func (s *request2) forbidsTrailer(name string) bool {
	name = strings.TrimSpace(name)
	return !bothEnds(s.sides, func(sets ...*l7.Set) bool {
		reads := l7.HeaderFilter(sets...)
		harmless := httpguts.ValidTrailerHeader(name) && (reads == nil || !reads(name))
		return harmless || l7.AllowsAll(sets...)
	})
}
