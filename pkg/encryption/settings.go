package encryption

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/tunnel"
	"github.com/weirnet/weir/pkg/encryption/wireguard"
)

// Mode says which packets of other nodes a node sends and accepts.
type Mode string

// The modes.
const (
	Off       Mode = "off"
	Migrate   Mode = "migrate"   // both forms are accepted, and a path is encrypted from its first handshake on
	WireGuard Mode = "wireguard" // plaintext is refused
)

// On reports whether the node has keys.
func (m Mode) On() bool { return m == Migrate || m == WireGuard }

// Dir is the folder of this package below the data directory.
const Dir = "encryption"

// Settings of a node.
type Settings struct {
	Mode    Mode
	Node    string
	DataDir string
	Port    uint16        // of the first device; the second has the next one
	Table   int           // the routing table that leads into the devices
	Grace   time.Duration // for which a former key stays in force for a node that is away
}

// Active reports whether encryption is on, or was on and has left keys.
func (s Settings) Active() bool { return s.Mode.On() || s.WasOn() }

// WasOn reports whether the node has the files of an earlier agent with encryption.
func (s Settings) WasOn() bool {
	_, err := os.Lstat(s.dir())
	return s.DataDir != "" && err == nil
}

func (s Settings) table() wireguard.Table {
	return wireguard.Table{ID: s.Table, Protocol: route.Protocol, Mark: tunnel.Mark, Mask: tunnel.MarkMask}
}

func (s Settings) dir() string { return filepath.Join(s.DataDir, Dir) }

// Exchange carries the records of all nodes. A record is a short text.
type Exchange interface {
	// Watch reports all records by node, at the start and after each change, until ctx ends. It
	// reports an error while it cannot, and tries again. The receiver may keep the map.
	Watch(ctx context.Context, report func(records map[string]string, err error))
	// Publish writes the record of this node. It may be called only while Watch runs.
	Publish(ctx context.Context, record string) error
	// String names the store for people.
	String() string
}

// Network is the tunnel as pkg/node/cluster has planned it.
type Network struct {
	Nodes     []Node         // the other ones
	Cut       []CutNode      // other nodes with pods, to which the tunnel does not lead
	Pools     []netip.Prefix // of this node's pods
	PodCIDRs  []netip.Prefix // of all pods
	Addresses []netip.Addr   // this node's ends of the tunnel, IPv4 first
	MTU       int            // of the tunnel's outer packets
}

// Node is another end of the tunnel.
type Node struct {
	Name      string
	Lost      bool         // its object cannot be read, so Name is made up
	Endpoint  netip.Addr   // the one of Addresses to which this node sends
	Addresses []netip.Addr // at most one for each family that this node has too, IPv4 first
	Prefixes  []netip.Prefix
	// PeerRecord is what a node of another cluster has published there; empty: nothing.
	PeerRecord string
}

// CutNode is a node that the tunnel cannot reach.
type CutNode struct{ Name, Problem string }
