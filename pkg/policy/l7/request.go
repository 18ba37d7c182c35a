package l7

import (
	"errors"
	"fmt"
	"net/netip"
	"path"
	"strconv"
	"strings"
)

// Headers holds the values of each header by its canonical name, as http.Header and
// textproto.MIMEHeader do.
type Headers = map[string][]string

// Request is a normalised HTTP request. NewRequest makes it.
type Request struct {
	Method  string
	Target  string  // path and query; "*" for OPTIONS *; empty for CONNECT
	Host    string  // as the client wrote it, with the port if it gave one; may be empty
	Headers Headers // nil: none
}

// Path returns Target without the query.
func (r Request) Path() string {
	p, _, _ := strings.Cut(r.Target, "?")
	return p
}

// NewRequest normalises a request. target is the undecoded target of the request line, or
// :path; host is the Host header, or :authority. A target that names a host overrides it.
//
// In the path, escapes of unreserved characters are decoded, dot segments resolved and
// repeated slashes merged. The query stays as it is. An error means that the request is
// malformed or ambiguous, and must be answered with status 400.
func NewRequest(method, target, host string, h Headers) (Request, error) {
	if !IsToken(method) {
		return Request{}, errors.New("the method is not an HTTP token")
	}
	if strings.ContainsFunc(target, func(c rune) bool { return c <= ' ' || c == 0x7f || c == '#' }) {
		return Request{}, errors.New("the path has a space, a control character or a #")
	}
	r := Request{Method: method, Target: target, Host: host, Headers: h}
	switch {
	case strings.HasPrefix(target, "/"), method == "OPTIONS" && target == "*":
	case method == "CONNECT":
		if target != "" {
			r.Host, r.Target = target, ""
		}
	default:
		scheme, rest, _ := strings.Cut(target, "://")
		end := strings.IndexAny(rest+"/", "/?")
		if scheme = strings.ToLower(scheme); end == 0 || scheme != "http" && scheme != "https" {
			return Request{}, errors.New("the path does not start with /")
		}
		r.Host, r.Target = rest[:end], "/"+rest[end:]
	}
	if _, ok := hostName(r.Host); !ok {
		return Request{}, errors.New("the host is not a name or an address with an optional port")
	}
	if raw := r.Path(); strings.HasPrefix(raw, "/") {
		clean, err := cleanPath(raw)
		if err != nil {
			return Request{}, err
		}
		if clean != raw {
			r.Target = clean + r.Target[len(raw):]
		}
	}
	return r, nil
}

// IsToken reports whether s can be a method or the name of a header (RFC 9110, 5.6.2).
func IsToken(s string) bool {
	return s != "" && !strings.ContainsFunc(s, func(c rune) bool { return !unreserved(c) && !strings.ContainsRune("!#$%&'*+^`|", c) })
}

func unreserved(c rune) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '-' || c == '.' || c == '_' || c == '~'
}

// hostName returns a host without its port and final dot; false if it is malformed.
func hostName(host string) (string, bool) {
	if i := strings.LastIndexByte(host, ':'); i > strings.LastIndexByte(host, ']') {
		if _, err := strconv.ParseUint(host[i+1:], 10, 16); err != nil {
			return "", false
		}
		host = host[:i]
	}
	if strings.HasPrefix(host, "[") && strings.HasSuffix(host, "]") {
		a, err := netip.ParseAddr(host[1 : len(host)-1])
		return host, err == nil && a.Is6() && a.Zone() == ""
	}
	return strings.TrimSuffix(host, "."), !strings.ContainsFunc(host, func(c rune) bool { return !unreserved(c) })
}

// ambiguous are parts of a path that only some servers take for a separator or a dot segment:
// escapes, escapes of escapes, and dot segments with a parameter.
var ambiguous = []string{"%2F", "%5C", "%252F", "%255C", "%252E", "/.;", "/..;", "/.%3B", "/..%3B"}

func cleanPath(p string) (string, error) {
	if strings.ContainsFunc(p, func(c rune) bool { return c != '/' && !unreserved(c) }) {
		var err error
		if p, err = canonicalEscapes(p, true); err != nil {
			return "", err
		}
		upper := strings.ToUpper(p)
		for _, part := range ambiguous {
			if strings.Contains(upper, part) {
				return "", fmt.Errorf("the path contains %s, which servers read in different ways", part)
			}
		}
	}
	clean := path.Clean(p)
	if last := p[strings.LastIndexByte(p, '/')+1:]; clean != "/" && (last == "" || last == "." || last == "..") {
		clean += "/"
	}
	return clean, nil
}

// canonicalEscapes decodes unreserved characters on request, writes other escapes in upper case,
// and escapes the bytes that a path may not contain (RFC 3986, 6.2.2).
func canonicalEscapes(p string, decode bool) (string, error) {
	out := make([]byte, 0, len(p))
	for i := 0; i < len(p); i++ {
		c, escaped := p[i], p[i] == '%'
		if escaped {
			n, err := strconv.ParseUint(p[i+1:min(i+3, len(p))], 16, 8)
			if c, i = byte(n), i+2; err != nil || i >= len(p) {
				return "", errors.New("the path has a % without two hexadecimal digits")
			}
		}
		switch {
		case c < ' ' || c == 0x7f:
			return "", errors.New("the path has an escaped control character")
		case unreserved(rune(c)) && (decode || !escaped), !escaped && strings.IndexByte("/!$&'()*+,;=:@[]", c) >= 0:
			out = append(out, c)
		default:
			const digits = "0123456789ABCDEF"
			out = append(out, '%', digits[c>>4], digits[c&15])
		}
	}
	return string(out), nil
}
