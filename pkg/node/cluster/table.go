package cluster

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"reflect"
	"slices"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/ruleset"
	"github.com/weirnet/weir/pkg/datapath/sysctl"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/node/outside"
)

const (
	codeClientsAsNodes = "clients-as-nodes"
	loadModules        = "load the kernel modules nf_tables, nft_ct, nft_chain_nat, nft_nat and nft_masq"
)

// writtenTable is the nftables table as it was written, and as the kernel listed it afterwards.
type writtenTable struct {
	rules   ruleset.Rules
	listing string
}

func (t *writtenTable) has(r ruleset.Rules) bool { return t != nil && reflect.DeepEqual(t.rules, r) }

// tableStep maintains the nftables table.
func (c *Cluster) tableStep() upkeep.Step {
	return upkeep.Step{Name: "Table " + ruleset.Table, Topic: upkeep.TopicFilter, Codes: []string{codeClientsAsNodes},
		Due: func() bool { return !c.table.has(c.rules()) },
		Ensure: func(ctx context.Context) (upkeep.Result, error) {
			r, err := c.ensureTable(ctx)
			if err != nil && c.rules().OnlyForClients() { // pods can work without it, so the agent must start
				r.Warnings = []health.Warning{{
					Code:   codeClientsAsNodes,
					Breaks: health.BreaksEnforcement,
					Text:   fmt.Sprintf("outside clients of kube-proxy count as this node, because the nftables table %s cannot be written: %v", ruleset.Table, err),
					Next:   loadModules + ", or give Services externalTrafficPolicy: Local",
				}}
				return r, nil
			}
			if err != nil {
				err = fmt.Errorf("keep the nftables table %s: %w; %s, or start without a tunnel, with --strict-sources=false and --masquerade=off", ruleset.Table, err, loadModules)
			} else if c.cfg.Masquerade {
				err = keepHalfClosed()
			}
			return r, err
		},
		Undo: func(ctx context.Context) error {
			if found, err := listTable(ctx); len(found) == 0 {
				return err
			}
			return ruleset.Rules{}.Apply(ctx)
		},
		List: listTable}
}

func listTable(ctx context.Context) ([]string, error) {
	listing, err := ruleset.List(ctx)
	if listing == "" {
		return nil, err
	}
	return []string{"nftables table " + ruleset.Table}, nil
}

func (c *Cluster) ensureTable(ctx context.Context) (r upkeep.Result, err error) {
	rules := c.rules()
	same := c.table.has(rules)
	if !c.planned || same && rules.Empty() {
		return r, nil
	}
	if c.openCalls == nil && c.cfg.Tunnel.On {
		c.openCalls = &ruleset.Rules{NodeCalls: ruleset.NodeCalls{Nodes: ruleset.CalledNodes(ctx)}}
	}
	if same || rules.Empty() {
		listing, err := ruleset.List(ctx)
		switch {
		case rules.Empty() && listing == "": // also after an error: a node without a table does not need nftables
			c.table = &writtenTable{rules: rules}
			return r, nil
		case err != nil || same && listing == c.table.listing:
			return r, err
		}
	}
	c.table = nil
	if err := rules.Apply(ctx); err != nil {
		return r, err
	}
	if same {
		r.Note(upkeep.FilterRules, "the nftables table %s was removed or changed", ruleset.Table)
	}
	listing, err := ruleset.List(ctx)
	if listing != "" { // otherwise the next check looks again
		c.table = &writtenTable{rules, listing}
	}
	return r, err
}

// rules returns the content of the table for the plan and the known MACs.
func (c *Cluster) rules() ruleset.Rules {
	if c.cfg.Chained.On {
		return c.foreignRules()
	}
	r := ruleset.Rules{Pools: c.cfg.Pools, PodLinks: link.HostPrefix, Masquerade: c.cfg.Masquerade, Persistent: c.cfg.Persistent}
	r.Pods = c.podPrefixes()
	r.KubeProxy = c.kubeProxyRules()
	r.Egress = c.cfg.Egress
	r.Shortcut = c.cfg.OutsideTraffic == outside.Shortcut || c.cfg.OutsideTraffic == outside.Bypass
	if r.Masquerade {
		r.Inside = c.inside()
		r.Bypassed = c.cfg.OutsideTraffic == outside.Bypass
	}
	// The pools are guarded too. Otherwise this node would forward a forged packet to
	// another node, with the right MAC.
	for _, pool := range c.cfg.Pools {
		if c.cfg.MultiNode && c.cfg.StrictSources && c.kernel.conflict(pool) == "" {
			r.Guarded = append(r.Guarded, pool)
		}
	}
	c.cfg.transport().addRules(c, &r)
	return r
}

// podPrefixes returns those of all nodes.
func (c *Cluster) podPrefixes() []netip.Prefix {
	out := slices.Clone(c.cfg.Pools)
	for _, p := range paths(c.nodes) {
		if p.OfPods() {
			out = append(out, p.Prefix)
		}
	}
	return out
}

// nodeAddresses returns the addresses that nodes accept as outer sources.
func (c *Cluster) nodeAddresses() (out []netip.Addr) {
	for _, n := range c.nodes {
		out = append(out, n.Addresses...)
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
}

// inside returns the destinations that see the addresses of pods. A node without pod
// prefixes is not among them: it runs no agent, so it has no route back.
func (c *Cluster) inside() []netip.Prefix {
	out, transport := slices.Concat(c.cfg.Pools, c.cfg.NonMasquerade), c.cfg.transport()
	for _, p := range paths(c.nodes) {
		if p.State != Refused {
			out = append(out, p.Prefix)
		}
	}
	for _, r := range c.routers {
		if r.Conflict == "" {
			out = append(out, r.Prefix)
		}
	}
	for _, n := range c.nodes {
		for _, a := range n.Addresses {
			if len(n.Paths) > 0 && transport.seesPods(n, a, c.kernel) {
				out = append(out, netip.PrefixFrom(a, a.BitLen()))
			}
		}
	}
	return out
}

// keepHalfClosed raises the kernel's default of one minute, as kube-proxy does. Otherwise a late
// answer on a half-closed connection would count as a new flow, and be masqueraded.
func keepHalfClosed() error {
	const name = "net/netfilter/nf_conntrack_tcp_timeout_close_wait"
	if seconds, _ := os.ReadFile("/proc/sys/" + name); string(seconds) != "60\n" {
		return nil
	}
	return sysctl.Set([]sysctl.Setting{{Name: name, Value: "3600"}})
}
