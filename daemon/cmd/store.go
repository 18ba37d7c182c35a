package cmd

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/spf13/pflag"

	"github.com/weirnet/weir/pkg/identity/cache"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/maps/nodemap"
	"github.com/weirnet/weir/pkg/sharing"
	sharingcell "github.com/weirnet/weir/pkg/sharing/cell"
	"github.com/weirnet/weir/pkg/sharing/store"
)

// sharedStore holds the settings for a store that all nodes share.
type sharedStore struct {
	kind      string
	keepLocal bool
	etcd      store.Etcd
}

func (s *sharedStore) flags(fs *pflag.FlagSet) {
	fs.StringVar(&s.kind, "identity-store", "local", "where identity numbers and the addresses of other nodes' pods come from: local (this node's own numbers, and Pod objects), etcd, or crd (the API server; needs weir-operator --own-kinds)")
	fs.BoolVar(&s.keepLocal, "keep-local-store", false, "ignore identity-store on a node that has so far used only the store local; the manifest sets this, so that an upgrade keeps the store")
	fs.StringSliceVar(&s.etcd.Endpoints, "etcd-endpoints", nil, "with --identity-store=etcd, the URLs of etcd: https://HOST:PORT; on this machine also http://127.0.0.1:PORT or unix:///PATH")
	fs.StringVar(&s.etcd.Certificates, "etcd-certificates", "", "directory with ca.crt, tls.crt and tls.key for etcd")
}

// storeKind is the store that this node uses.
func (c *Config) storeKind() string {
	if c.store.keepLocal && !(sharing.Used{DataDir: c.DataDir}).Has(c.store.kind) {
		if _, err := os.Stat(filepath.Join(c.DataDir, cache.FileName)); err == nil {
			return "local"
		}
	}
	return c.store.kind
}

// podsFromStore reports whether the store can stand in for the Pods of other nodes. Router pods and the
// Services of a directory need the conditions of Pods, which it lacks.
func (c *Config) podsFromStore() bool {
	return c.storeKind() == "crd" && c.SourceDir == "" && len(c.routerPods) == 0
}

// podsOf returns the node's name if it may be enough to watch its Pods.
func (c *Config) podsOf() string {
	if !c.podsFromStore() {
		return ""
	}
	return c.NodeName
}

// canJoinMesh reports whether the agent follows the peers of its cluster, once there are any.
func (c *Config) canJoinMesh() bool {
	return c.storeKind() == "crd" && c.cluster.MultiNode && !c.chained.On
}

func (c *Config) validateStore() error {
	c.store.etcd.Cluster, c.cluster.Tunnel.Store = c.ClusterName, c.storeKind() != "local"
	if c.storeKind() == "crd" {
		c.cluster.Tunnel.Kind = nodemap.StoreAPIServer
	}
	return c.checkAccess(c.store.kind)
}

// checkAccess checks the settings that a kind of store needs.
func (c *Config) checkAccess(kind string) error {
	switch kind {
	case "local":
		return nil
	case "etcd":
		return c.store.etcd.Validate()
	case "crd":
		if !c.kubernetes.on() {
			return errors.New("identity-store: crd needs credentials; give kubeconfig or in-cluster too")
		}
		return nil
	default:
		return fmt.Errorf("identity-store: %q is not known; give local, etcd or crd", kind)
	}
}

// sharing is the configuration of the module for the shared store.
func (c *Config) sharing() sharingcell.Config {
	cfg := sharingcell.Config{Node: c.NodeName, Pools: c.cluster.Pools, File: filepath.Join(c.StateDir, "remote-pods.json"),
		Used: sharing.Used{DataDir: c.DataDir}, Open: c.openStore, RequirePrefixes: c.kubernetes.fromCluster(), IgnorePrefixes: c.chained.On}
	cfg.Describe = c.podsFromStore()
	cfg.PublishedFile = filepath.Join(c.StateDir, "published-pods.json")
	for _, kind := range []string{"etcd", "crd"} {
		if kind == c.storeKind() {
			cfg.Kind = kind
		} else if cfg.Used.Has(kind) {
			cfg.Left = append(cfg.Left, kind)
		}
	}
	return cfg
}

func (c *Config) openStore(kind string, log *slog.Logger) (store.Store, ipcache.Source, error) {
	if err := c.checkAccess(kind); err != nil {
		return nil, 0, err
	}
	if kind == "crd" {
		return k8s.NewStore(c.kubernetes.client, c.NodeName), ipcache.SourceCustomResource, nil
	}
	s, err := openEtcd(c.store.etcd, c.NodeName, log)
	return s, ipcache.SourceKVStore, err
}
