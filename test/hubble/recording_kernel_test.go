package hubble

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/history"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/box"
)

func TestAJobAndAnIdleConnectionSurviveAFloodARestartAndAReboot(t *testing.T) {
	env := testutils.Kernel(t)
	b := box.Start(t, box.Options{BPFRoot: env.BPFRoot, AgentFlags: []string{"--flow-buffer=1024", "--service-cidrs=10.96.0.0/16"}})
	pods := map[string]*lab.AttachedPod{}
	for _, name := range []string{"db", "job", "idle", "busy", "late"} {
		b.Write(name+".yaml", box.PodYAML("t", name, "", ""))
		pods[name] = b.Add(lab.Pod{Namespace: "t", Name: name})
	}
	b.Write("service.yaml", `{apiVersion: v1, kind: Service, metadata: {name: db, namespace: t},
  spec: {clusterIP: 10.96.0.1, selector: {pod: db}, ports: [{port: 80, targetPort: 5432}]}}`)
	b.Settle()
	b.Eventually("the Service is in the kernel", func() bool {
		_, err := b.Agent.Service(t.Context(), "t", "db")
		return err == nil
	})
	var server net.Listener
	require.NoError(t, pods["db"].Netns.Do(func() (err error) { server, err = net.Listen("tcp", ":5432"); return err }))
	defer func() { _ = server.Close() }()
	db := netip.AddrPortFrom(pods["db"].Addresses[0], 5432).String()
	connect := func(pod, to string) (c net.Conn) {
		b.Eventually("a connection to "+to, func() bool {
			return pods[pod].Netns.Do(func() (err error) { c, err = net.DialTimeout("tcp", to, time.Second); return err }) == nil
		})
		return c
	}
	want := []string{"t/db > t/db:5432 egress allowed service"}
	rowsOf := func(pod, mark string) []string {
		return []string{fmt.Sprintf("t/%s > t/db:5432 egress allowed%s", pod, mark), fmt.Sprintf("t/%s > t/db:5432 ingress allowed%s", pod, mark)}
	}
	call := func(pod string, times int) {
		for range times {
			require.NoError(t, connect(pod, db).Close())
		}
		want = append(want, rowsOf(pod, "")...)
	}
	requireRows := func(idleMark string) (gaps []string) {
		record, lines := b.History(t)
		require.ElementsMatch(t, slices.Concat(want, rowsOf("idle", idleMark)), lines)
		return record.Summary("").Gaps
	}

	idle := connect("idle", db)
	defer func() { _ = idle.Close() }()
	require.NoError(t, connect("db", "10.96.0.1:80").Close())
	call("job", 1)
	call("busy", 1000)
	require.Empty(t, requireRows(" open"))

	require.NoError(t, b.StopAgent())
	call("late", 1)
	var collector net.Listener
	var exported atomic.Bool
	require.NoError(t, b.Node().Do(func() (err error) { collector, err = net.Listen("tcp", "127.0.0.1:4318"); return err }))
	defer func() { _ = collector.Close() }()
	go func() {
		_ = http.Serve(collector, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			exported.CompareAndSwap(false, bytes.Contains(body, []byte("t/late")))
		}))
	}()
	b.Record.AgentArgs = append(b.Record.AgentArgs, "--history-otlp-url=http://127.0.0.1:4318/v1/logs")
	require.NoError(t, b.StartReady(box.WaitReady))
	require.Empty(t, requireRows(" open"), "the events have waited in the kernel")

	volume := history.Store{Dir: t.TempDir()}
	relay := background(t, b.Node(), "weir-relay", "--peer=box=unix://"+b.Dir()+"/run/hubble.sock", "--node-timeout=1m", "--history-dir="+volume.Dir)
	b.Eventually("the relay saves", func() bool { _, err := os.Stat(filepath.Join(volume.Dir, history.FileName)); return err == nil })
	require.NoError(t, relay.stop())
	kept, err := volume.Load(history.Read)
	require.NoError(t, err)
	require.GreaterOrEqual(t, len(kept.Rows()), len(want))

	for name := range pods {
		require.NoError(t, b.DelPod(t.Context(), "t/"+name))
	}
	require.NoError(t, b.StopAgent())
	require.True(t, exported.Load(), "an agent sends its rows before it exits")
	require.NoError(t, os.RemoveAll(filepath.Join(b.Dir(), "run")))
	require.NoError(t, os.RemoveAll(b.Record.BPFRoot))
	require.NoError(t, b.StartReady(box.WaitReady))
	require.Regexp(t, "did not record for", requireRows(""))

	require.NoError(t, b.StopAgent())
	file := filepath.Join(b.Dir(), "data", "history.jsonl.gz")
	info, err := os.Stat(file)
	require.NoError(t, err)
	require.EqualValues(t, 0o600, info.Mode())
	run(t, b.Node(), b.Record.Agent, append([]string{"cleanup"}, b.Record.AgentArgs...)...)
	require.NoFileExists(t, file)
	require.NoFileExists(t, file+".previous")
}
