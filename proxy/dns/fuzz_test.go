package dns

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"net/netip"
	"sync"
	"testing"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/assert"

	"github.com/weirnet/weir/pkg/proxy/wire"
	"github.com/weirnet/weir/proxy/guard"
)

type noNames struct{}

func (noNames) Learn(wire.Answer) func() { return nil }
func (noNames) Selects(string) bool      { return false }

// Whatever both ends of a TCP connection send, the server gets only allowed questions, and no query is left over.
func FuzzStreams(f *testing.F) {
	framed := func(messages ...[]byte) (out []byte) {
		for _, m := range messages {
			out = append(binary.BigEndian.AppendUint16(out, uint16(len(m))), m...)
		}
		return out
	}
	f.Add(framed(question(1, "a.test."), question(2, "evil.com."), question(1, "b.test."), nil), framed(response(f, 1, "a.test.", "a.test. A 1.1.1.1"), nil))
	l := must(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))
	defer l.Close()
	pair := func() (a, b *net.TCPConn) {
		return must(net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))), must(l.AcceptTCP())
	}
	f.Fuzz(func(t *testing.T, queries, answers []byte) {
		r := newRig(t, "udp")
		var ends sync.WaitGroup
		defer ends.Wait()
		r.config.Names = noNames{}
		r.config.Dial = func(context.Context, string, netip.AddrPort, netip.AddrPort) (net.Conn, error) {
			upstream, server := pair()
			ends.Go(func() {
				defer server.Close()
				in := &dns.Conn{Conn: server}
				for data, err := in.ReadMsgHeader(nil); err == nil; data, err = in.ReadMsgHeader(nil) {
					name, _, _ := dns.UnpackDomainName(data, headerLen)
					assert.Regexp(t, `(?i)^[-\w]+\.test\.$`, name)
					assert.EqualValues(t, 1, binary.BigEndian.Uint16(data[4:]))
				}
				server.Write(answers)
			})
			return upstream, nil
		}
		client, accepted := pair()
		ends.Go(func() { client.Write(queries); client.CloseWrite() })
		ends.Go(func() { io.Copy(io.Discard, client); client.Close() })
		r.ServeTCP(accepted, nil, r.config.Guard.Flow(guard.Tuple{}))
	})
}
