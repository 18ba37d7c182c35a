package cmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/pkg/api"
	apicell "github.com/weirnet/weir/pkg/api/cell"
	"github.com/weirnet/weir/pkg/hostpolicy"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/node/routingmode"
	"github.com/weirnet/weir/pkg/source"
)

// kubernetes holds the settings for an API server as a source.
type kubernetes struct {
	access         k8s.Access
	ipam, ipamPool string
	healthAddr     string
	healthAt       netip.AddrPort // parsed from healthAddr
	client         *k8s.Client    // set by connect
	prefixes       []netip.Prefix // of the Node, if they are the pools

	hostPolicy *hostpolicy.Restored // set by restoreHostPolicy
	routing    *routingmode.Agent   // set by recallRouting; nil: the node has no routing or no API server
}

func (k *kubernetes) flags(fs *pflag.FlagSet) {
	fs.StringVar(&k.access.Kubeconfig, "kubeconfig", "", "read pods, policies, nodes and Services from the Kubernetes API server of this file")
	fs.BoolVar(&k.access.InCluster, "in-cluster", false, "like --kubeconfig, but with the service account of the agent's pod")
	fs.StringVar(&k.access.Server, "k8s-api-server", "", "URL that replaces the address of the API server, such as https://192.0.2.1:6443, or several with commas; --in-cluster needs it on nodes without kube-proxy")
	fs.StringVar(&k.healthAddr, "health-addr", "", "address of /healthz and /readyz for the probes of a kubelet, such as 127.0.0.1:9880; empty: none")
	fs.StringVar(&k.ipam, "ipam", "pool", "source of the prefixes of this node's pods: pool (--ipv4-pool and --ipv6-pool), kubernetes (spec.podCIDRs of the Node) or cluster-pool (weir-operator takes them from a WeirPool)")
	fs.StringVar(&k.ipamPool, "ipam-pool", "default", "with --ipam=cluster-pool, the name of the WeirPool")
}

func (k *kubernetes) on() bool { return k.access.InCluster || k.access.Kubeconfig != "" }

// fromCluster reports whether the pod prefixes come from the API server.
func (k *kubernetes) fromCluster() bool { return k.ipam == "kubernetes" || k.ipam == "cluster-pool" }

// pool returns the name of the node's WeirPool; it is empty in the other modes.
func (k *kubernetes) pool() string {
	if k.ipam != "cluster-pool" {
		return ""
	}
	return k.ipamPool
}

func (c *Config) validateKubernetes() error {
	switch k := &c.kubernetes; {
	case k.ipam != "pool" && !k.fromCluster():
		return fmt.Errorf("ipam: %q is not supported; give pool, kubernetes or cluster-pool", k.ipam)
	case k.ipamPool == "":
		return errors.New("ipam-pool: is empty; give the name of a WeirPool")
	case k.access.InCluster && k.access.Kubeconfig != "":
		return errors.New("kubeconfig and in-cluster are both set; give only one of them")
	case !k.on() && (k.fromCluster() || k.access.Server != ""):
		return errors.New("ipam=kubernetes, ipam=cluster-pool and k8s-api-server need credentials; give kubeconfig or in-cluster too")
	case k.on() && strings.HasPrefix(filepath.Clean(c.SourceDir)+"/", source.Kubernetes+"/"):
		return fmt.Errorf("source-dir: %q is the name of the API server among the sources; give an absolute path", source.Kubernetes)
	}
	return parseListen(&c.kubernetes.healthAt, "health-addr", c.kubernetes.healthAddr, 9880)
}

// connect reads the credentials. It then waits for the routing mode and the pod prefixes, which
// most modules need, if they come from the API server. The status shows the reason for the wait.
func (c *Config) connect(ctx context.Context, log *slog.Logger) (err error) {
	k := &c.kubernetes
	if !k.on() {
		return nil
	}
	if k.client, err = k8s.NewClient(k.access); err != nil {
		return err
	}
	if !k.fromCluster() && c.Routing != routingmode.Auto {
		return c.settleRouting(ctx, nil) // a named mode needs no wait
	}
	const step = "waiting for the pod prefixes of this node"
	var doing atomic.Value
	doing.Store(step)
	ctx, done := context.WithCancel(ctx)
	g, ctx := errgroup.WithContext(ctx)
	door := apicell.Config{Settings: api.Settings{Socket: c.SocketPath}, SocketGroup: c.SocketGroup}
	g.Go(func() error { return door.ServeStatus(ctx, log, func() string { return doing.Load().(string) }) })
	var prefixes []netip.Prefix
	if k.fromCluster() {
		prefixes, err = k.client.PodPrefixes(ctx, c.NodeName, k.pool(), c.DataDir, log, func(why error) {
			if now := step + ": " + why.Error(); doing.Swap(now) != now {
				log.Warn("Waiting for the pod prefixes of this node", "why", why)
			}
		})
	}
	if err == nil {
		err = c.settleRouting(ctx, func(why error) {
			if now := "waiting for the cluster's routing mode: " + why.Error(); doing.Swap(now) != now {
				log.Warn("Waiting for the cluster's routing mode", "why", why)
			}
		})
	}
	done()
	if err = errors.Join(g.Wait(), err); err != nil {
		return err
	}
	return c.usePrefixes(prefixes)
}

// usePrefixes makes the prefixes of the Node the pools, if --ipam says so.
func (c *Config) usePrefixes(prefixes []netip.Prefix) error {
	if !c.kubernetes.fromCluster() || len(prefixes) == 0 {
		return nil
	}
	c.kubernetes.prefixes, c.IPv4Pool, c.IPv6Pool = prefixes, "", ""
	for _, p := range prefixes {
		if p.Addr().Is4() {
			c.IPv4Pool = p.String()
		} else {
			c.IPv6Pool = p.String()
		}
	}
	return c.validate()
}
