package l7

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/require"
)

// hostileAnswers plays a trusted server. Each answer has the address of a site, reaches the
// client unchanged, and must leave the site closed.
func (l *namesLab) hostileAnswers(t *testing.T) {
	var server net.PacketConn
	require.NoError(t, l.dns.Netns.Do(func() (err error) { server, err = net.ListenPacket("udp", ":5303"); return err }))
	defer server.Close()
	server.SetDeadline(time.Now().Add(patience))
	client, pid := connect(t, l.client.Netns, "udp", at(l.dns, 0, 5303)), l.proxyPID(t)
	query, _ := new(dns.Msg).SetQuestion(siteName(17), dns.TypeA).Pack()
	const asked, other, loop = "\xc0\x0c", "\x01x\xc0\x10", "\xc0\x1d" // n17.ok.test, x.ok.test, and the first record itself
	record := func(owner string, length byte) string {
		return owner + "\x00\x01\x00\x01\xff\xff\xff\xff\x00" + string([]byte{length}) + string(site(17, 0).AsSlice())
	}
	pass := func(answers, additional uint16, records string) {
		answer, buffer := append(slices.Clone(query), records...), make([]byte, 512)
		answer[2] |= 0x80
		binary.BigEndian.PutUint16(answer[6:], answers)
		binary.BigEndian.PutUint16(answer[10:], additional)
		client.Write(query)
		_, from, err := server.ReadFrom(buffer)
		require.NoError(t, err)
		server.WriteTo(answer, from)
		n, err := client.Read(buffer)
		require.NoError(t, err)
		require.Equal(t, answer, buffer[:n])
	}
	pass(2, 0, record(other, 4)+strings.Replace(record(asked, 4), string(site(17, 0).AsSlice()), string(site(18, 0).AsSlice()), 1))
	pass(0, 1, record(asked, 4))
	pass(0, 0, record(asked, 4))
	pass(0xffff, 0, record(loop, 4))
	pass(1, 0, record(asked, 200))
	pass(1, 1, record(asked, 4)+"\x00\x00\x29\x10\x00\x00\x00\x00\x00\x00\x04\x00\x08\xff\xff") // an EDNS option that is too long
	requireOnly(t, l.client, site(17, 0))

	pass(1, 0, strings.Replace(record(asked, 4), "\xff", "\x7f", 1)) // valid, with the greatest TTL
	requireOnly(t, l.client, site(17, 0), 80, 81)
	require.Regexp(t, `2147483647s +\S+ +(24h0m|23h5)`, l.weir(t, "fqdn get "+siteName(17), 0))
	require.Equal(t, pid, l.proxyPID(t))
}

// pipelinedQueries sends all queries in one segment, before it reads an answer.
func (l *namesLab) pipelinedQueries(t *testing.T, server netip.AddrPort, allowed string) {
	c := &dns.Conn{Conn: connect(t, l.client.Netns, "tcp", server)}
	var stream []byte
	want, got := map[uint16]int{}, map[uint16]int{}
	for id := range uint16(20) {
		query := new(dns.Msg).SetQuestion([]string{allowed, "secret.test."}[id%2], dns.TypeA)
		query.Id, want[id] = id, []int{dns.RcodeSuccess, dns.RcodeRefused}[id%2]
		data, _ := query.Pack()
		stream = append(binary.BigEndian.AppendUint16(stream, uint16(len(data))), data...)
	}
	c.Conn.Write(stream)
	for range len(want) {
		answer, err := c.ReadMsg()
		require.NoError(t, err)
		got[answer.Id] = answer.Rcode
	}
	require.Equal(t, want, got)
}

func (l *namesLab) rotationCostsNoLine(t *testing.T) {
	l.serveRotating(t)
	lines := func() int { return strings.Count(l.weir(t, "bpf policy pod-name:t/client", 0), "\n") }
	before, seen := lines(), map[netip.Addr]bool{}
	for range 25 {
		for _, addr := range l.lookUp(t, "rotating.ok.test.") {
			seen[addr] = true
		}
	}
	require.Len(t, seen, 200)
	require.LessOrEqual(t, lines(), before) // the identities of earlier steps may go meanwhile
}

func (l *namesLab) cachedBeyondTTL(t *testing.T) {
	(&world{n1: l.Box}).restartAgent(t, "--dns-min-ttl=1h")
	l.serveRotating(t)
	var addr netip.Addr
	longer := regexp.MustCompile(` 1s +\S+ +(1h0m|59m)`)
	for end := time.Now().Add(patience); ; { // until the proxy has the new setting
		addr = l.lookUp(t, "rotating.ok.test.")[0]
		out := l.weir(t, fmt.Sprint("fqdn get ", addr), anyCode)
		if longer.MatchString(out) {
			break
		}
		require.True(t, time.Now().Before(end), out)
	}
	time.Sleep(3 * time.Second)
	l.requireFirstSYN(t, addr)
}
