package ruleset

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/google/nftables"

	"github.com/weirnet/weir/pkg/datapath/nft"
	"github.com/weirnet/weir/pkg/datapath/xtables"
	"github.com/weirnet/weir/pkg/types"
)

// Table is the family and name of the table.
const Table = "inet weir"

var table = &nftables.Table{Family: nftables.TableFamilyINet, Name: "weir"}

// Rules is the content of the table.
type Rules struct {
	Pools    []netip.Prefix // of this node's pods
	PodLinks string         // the beginning of the names of their links
	Pods     []netip.Prefix // of all nodes

	// Guarded sources are dropped unless they come from their Owner or, for Pools, from a
	// pod's link or the node itself.
	Guarded []netip.Prefix
	Owners  []Owner // their prefixes must be equal or not overlap
	Tunnel  Tunnel

	Masquerade bool           // packets from Pools get the address of the device that they leave by
	Persistent bool           // a pod gets the same address for every destination
	Inside     []netip.Prefix // destinations without masquerading; they may overlap
	Bypassed   bool           // replies whose requests have bypassed the stack are not masqueraded

	Shortcut bool // connections get the mark that lets them skip the stack

	NodeCalls NodeCalls // needs Masquerade and a Tunnel with an MTU, and excludes Plaintext
	Learning  Learning
	KubeProxy KubeProxy
	Chained   Chained
	Plaintext Plaintext
	Egress    Egress
}

// Owner is the neighbour that may send packets from a prefix.
type Owner struct {
	Prefix  netip.Prefix
	IfIndex int
	MAC     types.MAC // zero: the link has no MACs
}

// Tunnel is the node's VXLAN device, whose program checks the inner sources.
type Tunnel struct {
	Device     string // empty: there is none
	Port       uint16
	Mark, Mask uint32       // of its outer packets
	Local      []netip.Addr // its ends on this node, at most one for each family
	Nodes      []netip.Addr // the outer sources that nodes trust
	MTU        int          // limits the segments of the node's own connections; 0: none
}

// Empty reports whether no table is needed. A routing loop alone is no reason to demand nftables.
func (r Rules) Empty() bool {
	return len(r.Guarded) == 0 && r.Tunnel.Device == "" && !r.Masquerade && !r.Shortcut &&
		len(r.KubeProxy.Sources) == 0 && len(r.Plaintext.Pods) == 0 && !r.Chained.Enforces
}

// translates reports whether the table changes sources. Only then may it have other rules that need conntrack.
func (r Rules) translates() bool { return r.Masquerade || len(r.KubeProxy.Sources) > 0 }

// OnlyForClients reports whether the table is needed only to tell outside clients from the node.
func (r Rules) OnlyForClients() bool {
	others := r
	others.KubeProxy, others.Chained = KubeProxy{}, Chained{}
	return others.Empty() && !r.Empty()
}

// Apply makes r the content of the table. Empty rules remove the table.
func (r Rules) Apply(ctx context.Context) error {
	if r.Empty() {
		return nft.Commit(ctx, func(batch *nft.Batch) { batch.DelTable(batch.AddTable(table)) })
	}
	return nft.Replace(ctx, table, func(batch *nft.Batch) { (&builder{batch}).add(r) })
}

// List returns a text that differs after every change of the table; empty: there is no table.
func List(ctx context.Context) (string, error) {
	text, err := nft.List(ctx, table, false)
	if errors.Is(err, nft.ErrUnsupported) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	return text, nil
}

// HasKubeProxy reports whether the node has rules of kube-proxy, in its mode nftables or by
// either back end of iptables. It finds none in what it cannot read.
func HasKubeProxy(ctx context.Context) bool {
	const services = "KUBE-SERVICES"
	for _, family := range xtables.Families {
		legacy, _ := family.Read("nat")
		if _, ok := legacy[services]; ok {
			return true
		}
	}

	var chains []*nftables.Chain
	_ = nft.With(ctx, func(c nft.Conn) (err error) {
		chains, err = c.Chains(&nftables.Table{})
		return err
	})
	return slices.ContainsFunc(chains, func(c *nftables.Chain) bool { return c.Table.Name == "kube-proxy" || c.Name == services })
}
