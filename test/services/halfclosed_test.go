package services

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"path/filepath"
	"time"

	"github.com/cilium/ebpf"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
)

// A client that has sent its request and its FIN waits for a slow answer.
func (s *site) halfClosed() {
	const slowPort = targetPort + 1
	s.serviceWith("", slowPort, backend{end: s.far})
	var l *net.TCPListener
	require.NoError(s, s.far.ns.Do(func() (err error) { l, err = net.ListenTCP("tcp", &net.TCPAddr{Port: slowPort}); return err }))
	client, err := ways(s.client, s.n1.addrs, nodePort)[0].dial(patience)
	require.NoError(s, errors.Join(err, l.SetDeadline(time.Now().Add(patience))))
	server, err := l.Accept()
	require.NoError(s, err)
	defer func() { require.NoError(s, errors.Join(client.Close(), server.Close(), l.Close())) }()

	require.NoError(s, errors.Join(client.(*net.TCPConn).CloseWrite(), server.SetDeadline(time.Now().Add(patience))))
	_, err = io.ReadAll(server)
	require.NoError(s, err)
	require.InDelta(s, time.Hour.Seconds(), s.secondsLeft(client.LocalAddr().(*net.TCPAddr).Port), 60)
}

// secondsLeft returns the lifetime of the flow from a client's port to the node port of n1.
func (s *site) secondsLeft(clientPort int) (left float64) {
	table, err := ebpf.LoadPinnedMap(filepath.Join(s.Boxes[0].Record.BPFRoot, "outside/maps/weir_nat"), nil)
	require.NoError(s, err)
	err = bpf.Each(table, func(key [44]byte, flow [92]byte) {
		if int(binary.BigEndian.Uint16(key[16:])) == clientPort && binary.BigEndian.Uint16(key[36:]) == nodePort {
			left = max(left, float64(binary.NativeEndian.Uint32(flow[80:]))-bpf.FlowTime().Seconds())
		}
	})
	require.NoError(s, errors.Join(err, table.Close()))
	return left
}
