package scale

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/stretchr/testify/require"
	etcd "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

// watchersCommand makes the test binary watch etcd for the simulated nodes. They stand for other
// machines, so their process gets only the CPU time that etcd and the real agents leave.
const watchersCommand = "watch-etcd"

// watch starts a watch for each simulated node. The result ends them, and returns the bytes that all
// of them have got.
func (s *simulation) watch(url string) (stop func() int64) {
	watchers := exec.CommandContext(s.ctx, "nice", "-n", "19", os.Args[0], watchersCommand, url, strconv.Itoa(len(s.nodes)))
	watchers.Stderr, watchers.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Setsid: true}
	in, err := watchers.StdinPipe()
	require.NoError(s, err)
	out, err := watchers.StdoutPipe()
	require.NoError(s, err)
	require.NoError(s, watchers.Start())
	next := func() (bytes int64) {
		_, err := fmt.Fscanln(out, &bytes)
		require.NoError(s, err)
		return bytes
	}
	before := next()
	return func() int64 {
		require.NoError(s, in.Close())
		after := next()
		require.NoError(s, watchers.Wait())
		return after - before
	}
}

// readPause is the longest time between two reads of a watch. etcd still sends each change at once.
const readPause = time.Second

// sink is the connection of a watch. From the time that counting is set, it only counts its input:
// 1,000 clients that decode each change take two thirds of a core from etcd.
type sink struct {
	net.Conn
	counting *atomic.Bool
	bytes    *atomic.Int64
}

func (c sink) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		if err != nil || !c.counting.Load() {
			return n, err
		}
		if c.bytes.Add(int64(n)); n < len(b) {
			time.Sleep(readPause/2 + rand.N(readPause/2))
		}
	}
}

// runWatchers prints its count of bytes when all watches run, and again when its input ends.
func runWatchers(url, count string) error {
	n, err := strconv.Atoi(count)
	if err != nil {
		return err
	}
	os.WriteFile("/proc/self/autogroup", []byte("19"), 0) // the priority of the session, if the kernel schedules by sessions
	var counting atomic.Bool
	var bytes atomic.Int64
	const window = 1 << 30 // a sink acknowledges nothing
	options := []grpc.DialOption{grpc.WithStaticConnWindowSize(window), grpc.WithStaticStreamWindowSize(window),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, "unix", strings.TrimPrefix(url, "unix://"))
			return sink{c, &counting, &bytes}, err
		})}
	for range n {
		client, err := etcd.New(etcd.Config{Endpoints: []string{url}, DialOptions: options})
		if err != nil {
			return err
		}
		if answer := <-client.Watch(context.Background(), "weir/v1/default/state/", etcd.WithPrefix(), etcd.WithCreatedNotify()); !answer.Created {
			return fmt.Errorf("the watch does not start: %w", answer.Err())
		}
	}
	counting.Store(true)
	fmt.Println(bytes.Load())
	_, err = io.Copy(io.Discard, os.Stdin)
	time.Sleep(2 * readPause) // each sink reads once more
	fmt.Println(bytes.Load())
	return err
}
