package kvstore

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	etcd "go.etcd.io/etcd/client/v3"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/sharing/store/storetest"
	"github.com/weirnet/weir/pkg/testutils"
	"github.com/weirnet/weir/test/kube/apiserver"
)

// server is a real etcd.
type server struct {
	Access
	t     *testing.T
	dir   string
	flags []string // a later flag wins
	cmd   *exec.Cmd
	admin *etcd.Client
}

// newServer returns a server that does not run yet.
func newServer(t *testing.T) *server {
	testutils.Needs(t, testutils.Tool(apiserver.Program("etcd")))
	dir, err := os.MkdirTemp("", "etcd") // short: a socket's path has 107 bytes
	require.NoError(t, err)
	s := &server{Access: Access{Endpoints: []string{"unix://" + filepath.Join(dir, lab.EtcdSocket)}}, t: t, dir: dir}
	t.Cleanup(func() { s.kill(); os.RemoveAll(dir) })
	return s
}

func startServer(t *testing.T) *server {
	t.Parallel()
	s := newServer(t)
	s.start()
	return s
}

func (s *server) start() {
	command := append(lab.PrepareEtcd(apiserver.Program("etcd"), s.dir), s.flags...)
	s.cmd = exec.Command(command[0], command[1:]...)
	s.cmd.Dir, s.cmd.SysProcAttr = s.dir, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	require.NoError(s.t, s.cmd.Start())
	var err error
	s.admin, err = s.connect()
	require.NoError(s.t, err)
	s.do(etcd.OpGet("ready"))
}

func (s *server) kill() {
	if s.cmd != nil {
		ctx, cancel := context.WithTimeout(context.Background(), storetest.Patience)
		defer cancel()
		s.admin.Grant(ctx, 60) // a single member may answer before it has saved; only this write can then be lost
		s.admin.Close()
		s.cmd.Process.Kill()
		s.cmd.Wait()
		s.cmd = nil
	}
}

func (s *server) data() string { return filepath.Join(s.dir, "etcd-data") }

func (s *server) wipe(t *testing.T) {
	s.t = t
	s.kill()
	require.NoError(s.t, os.RemoveAll(s.data()))
	s.start()
}

func (s *server) do(op etcd.Op) (answer etcd.OpResponse) {
	storetest.Retry(s.t, "a call of etcd", func(ctx context.Context) (err error) { answer, err = s.admin.Do(ctx, op); return err })
	return answer
}

func (s *server) open(t *testing.T, node string) *Store {
	store, err := New(Config{Access: s.Access, Logger: slog.New(slog.DiscardHandler), Node: node, Check: 200 * time.Millisecond})
	require.NoError(t, err)
	return store
}

func (s *server) node(name string) storetest.Node { return storetest.Start(s.t, s.open(s.t, name)) }
