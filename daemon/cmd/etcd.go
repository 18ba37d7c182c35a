package cmd

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/weirnet/weir/pkg/store"
)

// OpenEtcd returns the store of a node in etcd. Only weir-agent-etcd has one.
type OpenEtcd func(access store.Etcd, node string, log *slog.Logger) (store.Store, error)

// becomeEtcdAgent replaces this process by weir-agent-etcd. It returns only after a failure.
func becomeEtcdAgent() error {
	self, err := os.Executable()
	if err == nil {
		path := filepath.Join(filepath.Dir(self), "weir-agent-etcd")
		err = fmt.Errorf("run %s: %w", path, unix.Exec(path, os.Args, os.Environ()))
	}
	return fmt.Errorf("identity-store: %w; etcd needs weir-agent-etcd in the folder of weir-agent", err)
}
