package l7

import (
	"io"
	"log"
	"net"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/proxy/socket"
)

const speedRelay = "WEIR_SPEED_RELAY"

// init turns a child of the benchmark into a relay between its descriptors 3 and 4.
func init() {
	if os.Getenv(speedRelay) == "" {
		return
	}
	var ends [2]net.Conn
	for i := range ends {
		c, err := net.FileConn(os.NewFile(uintptr(3+i), "socket"))
		if err != nil {
			log.Fatal(err)
		}
		ends[i] = socket.Quick(c)
	}
	go io.Copy(ends[0], ends[1])
	io.Copy(ends[1], ends[0])
	os.Exit(0)
}

// throughRelay returns a connection that reaches server through a process which only copies
// bytes. It shows the share of the proxy's latency that the further process causes by itself.
func throughRelay(b *testing.B, ns lab.Netns, server net.Conn) (client net.Conn) {
	var near net.Conn
	require.NoError(b, ns.Do(func() error {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		defer l.Close()
		if client, err = net.Dial(server.LocalAddr().Network(), l.Addr().String()); err != nil {
			return err
		}
		if from, udp := client.LocalAddr().(*net.UDPAddr); udp {
			near, err = net.DialUDP("udp", client.RemoteAddr().(*net.UDPAddr), from)
		} else {
			near, err = l.Accept()
		}
		return err
	}))
	relay := exec.Command("/proc/self/exe")
	relay.Env = append(os.Environ(), speedRelay+"=1", "GOMAXPROCS=1")
	for _, c := range []net.Conn{near, server} {
		file, err := c.(interface{ File() (*os.File, error) }).File()
		require.NoError(b, err)
		defer file.Close()
		c.Close()
		relay.ExtraFiles = append(relay.ExtraFiles, file)
	}
	require.NoError(b, relay.Start())
	b.Cleanup(func() { relay.Process.Kill(); relay.Wait(); client.Close() })
	return client
}
