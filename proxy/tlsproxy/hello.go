package tlsproxy

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/weirnet/weir/pkg/policy/types"
	"github.com/weirnet/weir/pkg/proxy/wire"
)

// MemoryUnit is the number of bytes of an incomplete hello that take one place of Server.Memory.
const MemoryUnit = 8 << 10

const (
	maxHello        = 64 << 10
	maxName         = 253
	recordHandshake = 22
	extensionECH    = 0xfe0d
)

// The texts of these errors are the reasons in flows.
var (
	errNotTLS   = errors.New("the client sent no valid TLS ClientHello")
	errTooLarge = errors.New("the ClientHello exceeds 64 KiB")
	errTooSlow  = errors.New("the client sent no complete ClientHello in time")
	errNoMemory = errors.New("too many ClientHellos are incomplete")
)

// errReset means that the client has reset its connection without sending a byte.
var errReset = errors.New("the client has reset the connection")

// recorder is the connection that crypto/tls sees. It keeps what is read, and drops what is written.
type recorder struct {
	net.Conn // nil; a handshake without a context only reads and writes
	from     io.Reader
	reserve  func(bytes int) bool
	data     []byte
}

func (r *recorder) Write(p []byte) (int, error) { return len(p), nil }

func (r *recorder) Read(p []byte) (int, error) {
	if len(r.data) == maxHello {
		return 0, errTooLarge
	}

	n, err := r.from.Read(p[:min(len(p), maxHello-len(r.data))])
	r.data = append(r.data, p[:n]...)
	switch {
	case n > 0 && r.data[0] != recordHandshake: // a short message of another protocol must not wait for more
		return 0, errNotTLS
	case !r.reserve(len(r.data)):
		return 0, errNoMemory
	}
	return n, err
}

func (r *recorder) parse() (hello wire.TLS, err error) {
	parsed := false
	err = tls.Server(r, &tls.Config{GetConfigForClient: func(info *tls.ClientHelloInfo) (*tls.Config, error) {
		hello = wire.TLS{ServerName: types.CanonicalName(info.ServerName), ECH: slices.Contains(info.Extensions, extensionECH)}
		parsed = true
		return nil, io.EOF // any error ends the handshake
	}}).Handshake()
	if parsed {
		return hello, nil
	}
	return hello, err
}

// readHello returns all bytes that it has read, also with an error. It asks reserve whenever their number grows.
func readHello(from io.Reader, reserve func(bytes int) bool) (hello wire.TLS, data []byte, err error) {
	r := &recorder{from: from, reserve: reserve}
	if hello, err = r.parse(); err != nil {
		if masked := maskFinalDot(r.data); masked != nil {
			hello, err = (&recorder{from: bytes.NewReader(masked), reserve: reserve}).parse()
			hello.ServerName = strings.TrimSuffix(hello.ServerName, string(dotMask))
		}
	}

	switch {
	case err == nil && len(hello.ServerName) <= maxName:
		return hello, r.data, nil
	case errors.Is(err, os.ErrDeadlineExceeded):
		err = errTooSlow
	case errors.Is(err, syscall.ECONNRESET) && len(r.data) == 0:
		err = errReset
	case !errors.Is(err, errTooLarge) && !errors.Is(err, errNoMemory):
		err = errNotTLS
	}
	return wire.TLS{}, r.data, err
}
