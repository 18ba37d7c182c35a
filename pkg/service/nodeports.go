package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	bpfsources "github.com/weirnet/weir/bpf"
	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/ruleset"
	"github.com/weirnet/weir/pkg/datapath/tunnel"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/encryption/wireguard"
	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/maps/backupmap"
	"github.com/weirnet/weir/pkg/maps/lbmap"
	"github.com/weirnet/weir/pkg/util/wait"
	"github.com/weirnet/weir/pkg/workload"
	"github.com/weirnet/weir/pkg/workload/tables"
)

const (
	codePortRange = "port-range"
	outsideDir    = "outside"        // below the bpffs root and the state directory
	expireEvery   = 10 * time.Second // at least
)

// NodePortSettings configure the programs that serve outside clients.
type NodePortSettings struct {
	Enabled         bool
	Connections     uint32 // see lbmap.OpenOutside
	BackendEntries  uint32 // see lbmap.ReserveBackends
	Root            bpf.Root
	StateDir, Clang string        // as in loader.Config
	UDPIdle         time.Duration // likewise
}

// NodePortConfig is the input of OpenNodePorts. All fields but BareDevices are required.
type NodePortConfig struct {
	NodePortSettings
	Node   string // name of this node
	Pools  []netip.Prefix
	Tables *tables.Tables
	Shared *pinned.Maps // of the pods' programs
	Log    *slog.Logger

	BareDevices func() []string // names devices that outside clients use, although they have no address
}

func (c NodePortConfig) links() string   { return filepath.Join(c.Root.Path, "links") }
func (c NodePortConfig) linksL3() string { return filepath.Join(c.Root.Path, "links-l3") }

// NodePorts keeps the programs of bpf/bpf_nodeport.c on the node's devices. They have a loader of
// their own, so that all their pins are in one directory.
type NodePorts struct {
	Maps *lbmap.Outside // for the Balancer

	cfg      NodePortConfig
	loader   *loader.Loader
	programs map[string]loader.Program // nil: not loaded yet
	l3       map[string]loader.Program // for L3 devices; nil until the node has one
	devices  []int                     // of the last check
}

// ServesOutside reports whether an agent with this bpffs root has set the programs up.
func ServesOutside(bpfRoot string) bool {
	_, err := os.Lstat(filepath.Join(bpfRoot, outsideDir))
	return err == nil
}

// OpenNodePorts opens the maps. If the programs are not enabled, it removes those of a former
// agent and returns nil. It does not begin beside kube-proxy, whose connections it would break.
func OpenNodePorts(cfg NodePortConfig) (_ *NodePorts, err error) {
	if cfg.Enabled && !ServesOutside(cfg.Root.Path) && ruleset.HasKubeProxy(context.Background()) {
		return nil, errors.New("kube-proxy-replacement is full, but the node has rules of kube-proxy; remove kube-proxy, and then run: kube-proxy --cleanup (with the back end of iptables that it used, nft or legacy)")
	}
	cfg.Root.Path, cfg.StateDir = filepath.Join(cfg.Root.Path, outsideDir), filepath.Join(cfg.StateDir, outsideDir)
	if !cfg.Enabled {
		return nil, errors.Join(attach.RemoveOutside(cfg.links()), attach.RemoveOutside(cfg.linksL3()), attach.RemoveOutsideFilters(),
			os.RemoveAll(cfg.Root.Path), os.RemoveAll(cfg.StateDir))
	}
	p := &NodePorts{cfg: cfg}
	if err = lbmap.ReserveBackends(cfg.Root, cfg.BackendEntries); err == nil {
		p.Maps, err = lbmap.OpenOutside(cfg.Root, cfg.Connections)
	}
	if err != nil {
		return nil, fmt.Errorf("open the maps of node ports: %w; removing %s resets them", err, cfg.Root.Path)
	}
	p.Maps.CountLosses(cfg.Shared.Backups.Table(backupmap.NodePorts))
	return p, nil
}

// Close closes the descriptors. The programs stay attached.
func (p *NodePorts) Close() error {
	if p.loader == nil {
		return p.Maps.Close()
	}
	return errors.Join(p.loader.Close(), p.Maps.Close())
}

// Run deletes ended flows until ctx ends.
func (p *NodePorts) Run(ctx context.Context) error {
	for pause := expireEvery; wait.Sleep(ctx, pause); {
		began := time.Now()
		if err := p.Maps.Expire(bpf.FlowTime()); err != nil {
			p.cfg.Log.Warn("Ended flows of outside clients stay in their table", "error", err)
		}
		pause = max(expireEvery, 20*time.Since(began))
	}
	return nil
}

// Step attaches the programs, also to devices that come later.
func (p *NodePorts) Step() upkeep.Step {
	return upkeep.Step{Name: "Programs of node ports", Codes: []string{codePortRange}, Ensure: func(ctx context.Context) (r upkeep.Result, err error) {
		r.Warnings = checkPortRange()
		if err = p.ensure(ctx, &r); err != nil {
			err = fmt.Errorf("serve outside clients: %w; to leave them to kube-proxy, set --kube-proxy-replacement=pods", err)
		}
		return r, err
	}}
}

func (p *NodePorts) ensure(ctx context.Context, r *upkeep.Result) error {
	if err := p.load(ctx); err != nil {
		return err
	}
	addresses, err := link.Addresses()
	if err != nil {
		return err
	}
	loopback, err := link.LoopbackAddresses()
	if err != nil {
		return err
	}
	ethernet, l3, err := p.outerDevices(addresses)
	if err != nil {
		return err
	}
	for _, pool := range p.cfg.Pools {
		node := p.ownAddress(addresses, loopback, pool.Addr().Is4())
		pods, ok := workload.OutsideSource(pool)
		if !ok {
			pods = node
		}
		if err := p.Maps.SetSources(pool.Addr().Is4(), pods, node); err != nil {
			return err
		}
	}
	changed, err := attach.SetOutside(p.cfg.links(), ethernet, p.programs[loader.HookFromOutside], p.programs[loader.HookToOutside])
	changedL3, errL3 := p.attachL3(ctx, l3)
	for _, index := range slices.Concat(changed, changedL3) {
		if slices.Contains(p.devices, index) {
			r.Note(upkeep.Program, "a program of node ports was removed from the device with the index %d", index)
		}
	}
	if err = errors.Join(err, errL3); err == nil {
		p.devices = slices.Concat(ethernet, l3)
	}
	return errors.Join(err, p.followRules(addresses, loopback))
}

// followRules lets the administrator's routing rules steer the answers of load balancers and external IPs.
func (p *NodePorts) followRules(addresses []link.Address, loopback []netip.Addr) error {
	sources, err := route.RuledSources()
	if err != nil {
		return err
	}

	own := slices.Clone(loopback)
	for _, a := range addresses {
		own = append(own, a.Addr)
	}
	for _, pool := range p.cfg.Pools {
		if a, ok := workload.OutsideSource(pool); ok {
			own = append(own, a)
		}
	}
	return p.Maps.SetSteered(sources, own)
}

// attachL3 is attach.SetOutside for L3 devices. Most nodes have none, and never load their programs.
func (p *NodePorts) attachL3(ctx context.Context, devices []int) (changed []int, err error) {
	if len(devices) == 0 {
		return nil, attach.RemoveOutside(p.cfg.linksL3())
	}
	if p.l3 == nil {
		if p.l3, err = p.loader.Shared(ctx, loader.NodePortsL3); err != nil {
			return nil, err
		}
	}
	return attach.SetOutside(p.cfg.linksL3(), devices, p.l3[loader.HookFromOutside], p.l3[loader.HookToOutside])
}

// ownAddress returns the first address of a family that the Node object has too, or else the first
// that is not on the loopback device.
func (p *NodePorts) ownAddress(addresses []link.Address, loopback []netip.Addr, ipv4 bool) (first netip.Addr) {
	t := p.cfg.Tables
	object, _, known := t.Nodes.Get(t.DB.ReadTxn(), tables.NodeByName.Query(p.cfg.Node))
	for _, a := range addresses {
		switch {
		case a.Addr.Is4() != ipv4:
		case known && slices.Contains(object.Addresses, a.Addr):
			return a.Addr
		case !first.IsValid():
			first = a.Addr
		}
	}
	for _, a := range loopback {
		if known && a.Is4() == ipv4 && slices.Contains(object.Addresses, a) && !slices.ContainsFunc(p.cfg.Pools, func(pool netip.Prefix) bool { return pool.Contains(a) }) {
			return a
		}
	}
	return first
}

func (p *NodePorts) load(ctx context.Context) (err error) {
	if p.programs != nil {
		return nil
	}
	named := p.cfg.Shared.Named()
	maps.Copy(named, p.Maps.Named())
	p.loader, err = loader.New(loader.Config{
		StateDir: p.cfg.StateDir, Root: p.cfg.Root, Clang: p.cfg.Clang, Sources: bpfsources.Sources, Objects: bpfsources.Objects, Maps: named, Logger: p.cfg.Log,
		UDPIdle: p.cfg.UDPIdle,
	})
	if err != nil {
		return err
	}
	if p.programs, err = p.loader.Shared(ctx, loader.NodePorts); err != nil {
		return err
	}
	if _, err := p.loader.ReleaseRetired(ctx); err != nil { // the links hold the former programs until they get the new ones
		p.cfg.Log.Warn("The node port programs of a former agent stay pinned", "error", err)
	}
	return nil
}

// outerDevices returns the indexes of the devices that have an address or a default route, and of
// the BareDevices. The tunnel counts as Ethernet.
func (p *NodePorts) outerDevices(addresses []link.Address) (ethernet, l3 []int, _ error) {
	add := func(d link.Device) {
		switch {
		case strings.HasPrefix(d.Name, link.HostPrefix), strings.HasPrefix(d.Name, wireguard.NamePrefix):
		case d.Ethernet || d.Name == tunnel.Name:
			ethernet = append(ethernet, d.Index)
		case d.L3:
			l3 = append(l3, d.Index)
		}
	}
	for _, a := range addresses {
		add(a.Device)
	}

	var names []string
	if p.cfg.BareDevices != nil {
		names = slices.Clone(p.cfg.BareDevices())
	}
	defaults, err := route.Defaults()
	for _, r := range defaults {
		names = append(names, r.Link)
	}
	for _, name := range names {
		if d, ok := link.FindDevice(name); ok {
			add(d)
		}
	}
	return ethernet, l3, err
}

// checkPortRange warns if the node's sockets choose among the ports that forwarded flows get.
func checkPortRange() []health.Warning {
	const firstPort = 61000 // NAT_FIRST_NODE_PORT
	var low, high int
	text, _ := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range") // the range stays empty without it
	if _, _ = fmt.Sscan(string(text), &low, &high); high < firstPort {
		return nil
	}
	return []health.Warning{{Code: codePortRange, Next: fmt.Sprintf("sysctl -w net.ipv4.ip_local_port_range='%d %d'", min(low, 32768), firstPort-1),
		Text: "the node's own connections to a backend that is no pod may hang, because forwarded clients use the ports from 61000 too"}}
}
