package scale

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"sync/atomic"
	"syscall"

	"github.com/stretchr/testify/require"
	etcd "go.etcd.io/etcd/client/v3"
)

// watchersCommand makes the test binary watch etcd for the simulated nodes. They stand for other
// machines, so their process gets only the CPU time that etcd and the real agents leave.
const watchersCommand = "watch-etcd"

// watch starts a watch for each simulated node. The result ends them, and returns the bytes of keys
// and values that all of them have got.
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

// runWatchers prints its count of bytes when all watches run, and again when its input ends.
func runWatchers(url, count string) error {
	n, err := strconv.Atoi(count)
	if err != nil {
		return err
	}
	os.WriteFile("/proc/self/autogroup", []byte("19"), 0) // the priority of the session, if the kernel schedules by sessions
	var bytes atomic.Int64
	for range n {
		client, err := etcd.New(etcd.Config{Endpoints: []string{url}})
		if err != nil {
			return err
		}
		changes := client.Watch(context.Background(), "weir/", etcd.WithPrefix())
		go func() {
			for batch := range changes {
				for _, e := range batch.Events {
					bytes.Add(int64(len(e.Kv.Key) + len(e.Kv.Value)))
				}
			}
		}()
	}
	fmt.Println(bytes.Load())
	_, err = io.Copy(io.Discard, os.Stdin)
	fmt.Println(bytes.Load())
	return err
}
