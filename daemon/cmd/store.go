package cmd

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/spf13/pflag"

	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/k8s"
	sharingcell "github.com/weirnet/weir/pkg/sharing/cell"
	"github.com/weirnet/weir/pkg/store"
)

// sharedStore holds the settings for a store that all nodes share.
type sharedStore struct {
	kind     string
	etcd     store.Etcd
	openEtcd OpenEtcd
}

func (s *sharedStore) flags(fs *pflag.FlagSet) {
	fs.StringVar(&s.kind, "identity-store", "local", "where identity numbers and the addresses of other nodes' pods come from: local (this node's own numbers, and Pod objects), etcd, or crd (the API server; needs weir-operator --own-kinds)")
	fs.StringSliceVar(&s.etcd.Endpoints, "etcd-endpoints", nil, "with --identity-store=etcd, the URLs of etcd: https://HOST:PORT; on this machine also http://127.0.0.1:PORT or unix:///PATH")
	fs.StringVar(&s.etcd.Certificates, "etcd-certificates", "", "folder with ca.crt, tls.crt and tls.key for etcd")
}

func (c *Config) validateStore() error {
	c.cluster.Tunnel.Store = c.store.kind != "local"
	switch s := &c.store; s.kind {
	case "local":
		return nil
	case "etcd":
		s.etcd.Cluster = c.ClusterName
		return s.etcd.Validate()
	case "crd":
		if !c.kubernetes.on() {
			return errors.New("identity-store: crd needs credentials; give kubeconfig or in-cluster too")
		}
		return nil
	default:
		return fmt.Errorf("identity-store: %q is not known; give local, etcd or crd", s.kind)
	}
}

// sharing is the configuration of the module for the shared store.
func (c *Config) sharing() sharingcell.Config {
	cfg := sharingcell.Config{Node: c.NodeName, Pools: c.cluster.Pools, File: filepath.Join(c.StateDir, "remote-pods.json")}
	if c.store.kind != "local" {
		cfg.Open = c.openStore
	}
	return cfg
}

func (c *Config) openStore(log *slog.Logger) (store.Store, ipcache.Source, error) {
	if c.store.kind == "crd" {
		return k8s.NewStore(c.kubernetes.client, c.NodeName), ipcache.SourceCustomResource, nil
	}
	s, err := c.store.openEtcd(c.store.etcd, c.NodeName, log)
	return s, ipcache.SourceKVStore, err
}
