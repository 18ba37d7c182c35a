package tlsproxy

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/proxy/wire"
)

func sized(data string) string { return string([]byte{byte(len(data) >> 8), byte(len(data))}) + data }

func nameExtension(names ...string) (list string) {
	for _, name := range names {
		list += "\x00" + sized(name)
	}
	return "\x00\x00" + sized(sized(list))
}

var echExtension = "\xfe\x0d" + sized("\x00\x00\x01\x00\x01\x07"+sized("key")+sized("payload"))

func padding(n int) string { return "\x00\x15" + sized(strings.Repeat("\x00", n)) }

// helloWith returns a ClientHello in records of at most that size.
func helloWith(size int, extensions string) (out string) {
	message := "\x01\x00" + sized("\x03\x03"+strings.Repeat("r", 32)+"\x00"+sized("\x13\x01")+"\x01\x00"+sized(extensions))
	for part := range slices.Chunk([]byte(message), size) {
		out += "\x16\x03\x01" + sized(string(part))
	}
	return out
}

func helloFor(name string) string { return helloWith(1000, nameExtension(name)) }

func unlimited(int) bool { return true }

var hellos = map[string]struct {
	data string
	want wire.TLS
	err  error
}{
	"upper case":          {data: helloFor("A.Test"), want: wire.TLS{ServerName: "a.test"}},
	"records of one byte": {data: helloWith(1, nameExtension("a.test")), want: wire.TLS{ServerName: "a.test"}},
	"encrypted":           {data: helloWith(99, echExtension+nameExtension("a.test")), want: wire.TLS{ServerName: "a.test", ECH: true}},
	"a name after 60 kB":  {data: helloWith(16384, padding(60000)+nameExtension("a.test")), want: wire.TLS{ServerName: "a.test"}},
	"a final dot":         {data: helloWith(7, echExtension+nameExtension("a.testx.")), want: wire.TLS{ServerName: "a.testx", ECH: true}},
	"two final dots":      {data: helloFor("a.test.."), err: errNotTLS},
	"a dot and two names": {data: helloWith(99, nameExtension("a.test.", "b.test")), err: errNotTLS},
	"no name":             {data: helloWith(99, "")},
	"two names":           {data: helloWith(99, nameExtension("a.test", "b.test")), err: errNotTLS},
	"two extensions":      {data: helloWith(99, nameExtension("a.test")+nameExtension("b.test")), err: errNotTLS},
	"too long a name":     {data: helloFor(strings.Repeat("a", 254)), err: errNotTLS},
	"truncated":           {data: helloFor("a.test")[:60], err: errNotTLS},
	"HTTP":                {data: "GET / HTTP/1.1\r\n\r\n", err: errNotTLS},
	"too large":           {data: helloWith(40, padding(60000)), err: errTooLarge},
}

func TestOnlyAnUnambiguousHelloHasAName(t *testing.T) {
	for name, c := range hellos {
		got, _, err := readHello(strings.NewReader(c.data), unlimited)
		require.Equal(t, c.err, err, name)
		require.Equal(t, c.want, got, name)
	}
}

// No byte is lost, the verdict rests on the recorded bytes alone, and segments do not matter.
func FuzzReadHello(f *testing.F) {
	for _, c := range hellos {
		if len(c.data) < 1000 {
			f.Add([]byte(c.data))
		}
	}
	ours, theirs := net.Pipe()
	go func() { _ = tls.Client(theirs, &tls.Config{ServerName: "a.test"}).Handshake() }()
	_, ofGo, err := readHello(ours, unlimited)
	require.NoError(f, err)
	require.NoError(f, ours.Close())
	f.Add(ofGo)
	f.Fuzz(func(t *testing.T, input []byte) {
		from := bytes.NewReader(input)
		hello, data, err := readHello(from, unlimited)
		rest, _ := io.ReadAll(from)
		require.Equal(t, string(input), string(data)+string(rest))
		require.LessOrEqual(t, len(data), maxHello)
		again, _, errAgain := readHello(iotest.OneByteReader(bytes.NewReader(data)), unlimited)
		require.Equal(t, hello, again)
		require.Equal(t, err, errAgain)
	})
}
