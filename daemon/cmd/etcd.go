package cmd

import (
	"log/slog"

	"github.com/weirnet/weir/pkg/sharing/kvstore"
	"github.com/weirnet/weir/pkg/sharing/store"
)

// openEtcd returns the store of a node in etcd.
func openEtcd(access store.Etcd, node string, log *slog.Logger) (store.Store, error) {
	return kvstore.New(kvstore.Config{Access: kvstore.Access(access), Logger: log, Node: node})
}
