package cmd

import (
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/spf13/pflag"

	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/encryption"
	"github.com/weirnet/weir/pkg/sharing/kvstore"
)

func (c *Config) encryptionFlags(fs *pflag.FlagSet) {
	s := &c.cluster.Encryption
	fs.StringVar((*string)(&s.Mode), "encryption", string(encryption.Off),
		"wireguard (the tunnel is encrypted, and plaintext between nodes is refused), migrate (the step between that and off, for a running cluster) or off; it needs pod-cidrs, and turns routing off into vxlan")
	fs.Uint16Var(&s.Port, "encryption-port", 51870, "with --encryption, the first of WireGuard's two UDP ports, the same on all nodes")
	fs.IntVar(&s.Table, "encryption-route-table", 88, "with --encryption, the routing table that leads the tunnel into WireGuard")
	fs.DurationVar(&s.Grace, "encryption-grace", 10*time.Minute,
		"with --encryption, how long a former key stays in force for a node that takes no part in a rotation, or whose key has vanished from the store")
	fs.StringVar(&c.publicKeyDir, "public-key-dir", "",
		"with --encryption, a directory that all nodes share, for their public keys; empty: the API server has them, or else etcd")
}

// validateEncryptionMode runs first, because the mode implies the tunnel.
func (c *Config) validateEncryptionMode() error {
	s := &c.cluster.Encryption
	s.Node = c.NodeName
	s.DataDir = c.DataDir

	switch {
	case s.Mode == encryption.Off || s.Mode == "false": // an unquoted off in the configuration file is read as false
		s.Mode = encryption.Off
	case !s.Mode.On():
		return fmt.Errorf("encryption: %q is not known; give wireguard, migrate or off", s.Mode)
	case c.Routing == "native":
		return errors.New("encryption needs the tunnel, but routing is native; set routing to vxlan, on a running cluster as a step of its own")
	case c.Routing == "off" || c.Routing == "false":
		c.Routing = "vxlan"
	}
	return nil
}

// validateEncryption needs the other settings of the cluster.
func (c *Config) validateEncryption() error {
	s := c.cluster.Encryption
	tunnel := c.cluster.Tunnel
	switch table := s.Table; {
	case !s.Mode.On():
		return nil
	case s.Port == 0 || s.Port == math.MaxUint16 || tunnel.Port == s.Port || tunnel.Port == s.Port+1:
		return fmt.Errorf("encryption-port: %d cannot be used; give one from 1 to 65534, so that neither it nor the next is tunnel-port", s.Port)
	case table < 1 || table > 252 || slices.Contains([]int{c.RouteTable, int(tunnel.Table), int(c.exposure.announceTable)}, table):
		return fmt.Errorf("encryption-route-table: %d cannot be used; give a table from 1 to 252 that no other setting has", table)
	case s.Grace < time.Second:
		return fmt.Errorf("encryption-grace: %s is shorter than 1s; give a time such as 10m", s.Grace)
	case len(c.cluster.PodCIDRs) == 0:
		return errors.New("encryption needs pod-cidrs, or packets for a node that is not known yet would leave in plaintext; give the prefixes of all pods, such as 10.244.0.0/16")
	case c.publicKeyDir == "" && !c.kubernetes.on() && len(c.store.etcd.Endpoints) == 0:
		return errors.New("encryption needs a place for the public keys; give kubeconfig or in-cluster, etcd-endpoints, or public-key-dir")
	case c.kubernetes.fromCluster() && len(c.kubernetes.prefixes) == 0: // the pools are not known yet
		return nil
	}

	for _, pool := range c.cluster.Pools {
		covers := func(p netip.Prefix) bool { return p.Bits() <= pool.Bits() && p.Contains(pool.Addr()) }
		if !slices.ContainsFunc(c.cluster.PodCIDRs, covers) {
			return fmt.Errorf("pod-cidrs: %v does not contain this node's pool %s; give the prefixes of all pods, of each family", c.cluster.PodCIDRs, pool)
		}
	}
	return nil
}

// openKeyExchange returns nil if the settings name no store.
func (c *Config) openKeyExchange() (encryption.Exchange, error) {
	switch {
	case c.publicKeyDir != "":
		return encryption.Folder{Path: c.publicKeyDir, Node: c.NodeName}, nil
	case c.kubernetes.client != nil:
		return c.kubernetes.client.KeyExchange(c.NodeName), nil
	case len(c.store.etcd.Endpoints) > 0:
		return kvstore.Access(c.store.etcd).KeyExchange(c.NodeName)
	}
	return nil, nil
}

// keysInKubernetes reports whether encryption needs the node's WeirNode.
func (c *Config) keysInKubernetes() bool {
	return c.cluster.Encryption.Mode.On() && c.publicKeyDir == "" && c.kubernetes.on()
}

// encryptionPort returns 0 if the node has no WireGuard device, and gets none.
func (c *Config) encryptionPort() uint16 {
	if !c.cluster.Encryption.Active() {
		return 0
	}
	return c.cluster.Encryption.Port
}

// checkPodCIDRs refuses prefixes whose guards would cut the node off from its own network.
func (c *Config) checkPodCIDRs() error {
	if !c.cluster.Encryption.Mode.On() {
		return nil
	}

	networks, err := route.Networks()
	defaults, failed := route.Defaults()
	if err := errors.Join(err, failed); err != nil {
		return err
	}

	for _, p := range c.cluster.PodCIDRs {
		for _, o := range route.Overlaps(p, networks, defaults) {
			if o.Gateway {
				return fmt.Errorf("pod-cidrs: %s contains %s of link %s, which encryption would cut off; give only the prefixes of pods", p, o.Prefix, o.Link)
			}
		}
	}
	return nil
}

// closePodCIDRs runs before the agent waits for anything. After a boot, kube-proxy and the node's
// processes may already send to pods, and only the default route is there. The first agent leaves
// the routes to its steps, because it has not compared the prefixes with the Nodes yet.
func (c *Config) closePodCIDRs() error {
	s := c.cluster.Encryption
	if err := c.checkPodCIDRs(); err != nil || s.Mode != encryption.WireGuard || !s.WasOn() {
		return err
	}
	for _, p := range c.cluster.PodCIDRs {
		if _, err := route.Table(c.RouteTable).EnsureUnreachable(p); err != nil {
			return err
		}
	}
	return nil
}
