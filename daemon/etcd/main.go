package main

import (
	"log/slog"
	"os"

	"github.com/weirnet/weir/daemon/cmd"
	"github.com/weirnet/weir/pkg/kvstore"
	"github.com/weirnet/weir/pkg/store"
)

func main() { os.Exit(cmd.ExecuteWith(open, os.Args[1:], os.Stdout, os.Stderr)) }

func open(access store.Etcd, node string, log *slog.Logger) (store.Store, error) {
	return kvstore.New(kvstore.Config{Access: kvstore.Access(access), Logger: log, Node: node})
}
