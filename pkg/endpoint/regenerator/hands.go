package regenerator

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/datapath/orchestrator"
	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/datapath/sysctl"
	"github.com/weirnet/weir/pkg/endpoint"
	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/maps/ctmap"
)

// Datapath loads and unloads programs through the orchestrator.
type Datapath struct {
	Orchestrator *orchestrator.Orchestrator
}

// Load waits for the base initialisation and loads the endpoint's programs.
func (d Datapath) Load(ctx context.Context, l regeneration.Layout) (Programs, error) {
	p, err := d.Orchestrator.ReloadDatapath(ctx, loaderEndpoint(l))
	if err != nil {
		return nil, err
	}
	return &loadedPrograms{loaded: p}, nil
}

// Runs reports whether programs of Weir are on both hooks of the link.
func (d Datapath) Runs(l regeneration.Layout) (bool, error) {
	a, err := d.Orchestrator.Attached(l.IfIndex)
	return a.From != 0 && a.To != 0, err
}

// Current reports whether the link runs the programs that Load would return.
func (d Datapath) Current(l regeneration.Layout) bool {
	return d.Orchestrator.Current(loaderEndpoint(l))
}

// Unload detaches the endpoint's programs; a link that is gone is no error.
func (d Datapath) Unload(_ context.Context, l regeneration.Layout) error {
	return d.Orchestrator.Unload(loaderEndpoint(l))
}

func loaderEndpoint(l regeneration.Layout) loader.Endpoint {
	return loader.Endpoint{
		ID: l.ID, Identity: uint32(l.Identity), NodeMAC: l.NodeMAC,
		IPv4: l.IPv4, IPv6: l.IPv6, IfIndex: uint32(l.IfIndex),
	}
}

type loadedPrograms struct {
	loaded *orchestrator.Loaded
	closed bool
}

// Attach replaces the programs on the link and closes their handles.
func (p *loadedPrograms) Attach(context.Context) error {
	if err := p.loaded.Attach(); err != nil {
		return err
	}
	return p.Close() // attached programs stay
}

func (p *loadedPrograms) Close() error {
	if p.closed {
		return nil
	}
	p.closed = true
	return p.loaded.Close()
}

// Links connects pods to the node and disconnects them.
type Links struct {
	Routes     route.Table
	IPv4, IPv6 bool // families of the node
}

// Configure starts to give the host side its mark and its settings, which let no packet pass.
// wait returns when it has them.
func (c Links) Configure(r *endpoint.Row) (wait func() error) {
	var group errgroup.Group
	group.Go(func() error { return c.configure(r) })
	return group.Wait
}

func (c Links) configure(r *endpoint.Row) error {
	host, err := link.ByIndex(r.IfIndex)
	if err == nil {
		err = mark(host, r)
	}
	if err != nil {
		return err
	}
	if err := sysctl.SetVeth(host.Name, c.IPv4, c.IPv6); err != nil {
		return err
	}
	return link.SetSilent(r.IfIndex)
}

// Connect sets the host side up, then adds a route for each address.
func (c Links) Connect(_ context.Context, r *endpoint.Row) error {
	l := r.Desired()
	if err := link.SetUp(l.IfIndex); err != nil {
		return err
	}
	for _, a := range l.Addrs() {
		if err := c.Routes.Ensure(a, l.IfIndex); err != nil {
			return err
		}
	}
	return nil
}

// Mark writes the mark of the endpoint on the host side, if it is missing or differs.
func (c Links) Mark(r *endpoint.Row) error {
	host, err := link.ByIndex(r.IfIndex)
	if err != nil {
		return err
	}
	return mark(host, r)
}

func mark(host link.Host, r *endpoint.Row) error {
	want := link.Mark{Endpoint: r.ID, Container: r.ContainerID, Interface: r.ContainerInterface, PodMAC: r.MAC,
		Standalone: r.Standalone, Network: r.Network, UID: r.Pod.UID, Namespace: r.Pod.Namespace, Pod: r.Pod.Name}
	if _, own := r.Enforcement.Own(); own {
		want.Enforcement = r.Enforcement.String()
	}
	if want = want.Over(host.Mark); host.Marked && host.Mark.String() == want.String() {
		return nil
	}
	return link.SetMark(host.Index, want)
}

// Disconnect removes the routes and sets the host side down; the link itself
// belongs to the CNI plugin.
func (c Links) Disconnect(_ context.Context, l regeneration.Layout) error {
	for _, a := range l.Addrs() {
		if err := c.Routes.Remove(a); err != nil {
			return err
		}
	}
	host, err := link.ByIndex(l.IfIndex)
	if err == nil && host.Mark.Endpoint != l.ID && host.MAC != l.NodeMAC {
		return nil // another link has the index now
	}
	if err == nil {
		err = link.SetDown(l.IfIndex)
	}
	if err != nil && !errors.Is(err, link.ErrNotFound) {
		return err
	}
	return nil
}

// Find returns the host side: a link with the same index and the same peer. Its name may have
// changed. Records of older versions lack the peer; then the MAC address or the name must be
// the same. The error wraps link.ErrNotFound if there is none.
func (c Links) Find(l endpoint.Link) (link.Host, error) {
	h, err := link.ByIndex(l.IfIndex)
	same := h.PeerIndex == l.PeerIndex
	if l.PeerIndex == 0 {
		same = h.PeerIndex != 0 && (h.MAC == l.NodeMAC || h.Name == l.HostInterface)
	}
	if err == nil && !same {
		err = link.ErrNotFound
	}
	return h, err
}

// LinkExists reports whether Find finds the host side.
func (c Links) LinkExists(l endpoint.Link) (bool, error) {
	_, err := c.Find(l)
	if errors.Is(err, link.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// Conntrack deletes flows in the maps of both families.
type Conntrack struct {
	IPv4, IPv6 *ctmap.Map
	Host       func([]netip.Addr) error // deletes the flows of host policy; nil: it is off
}

// Purge starts to delete every flow of the addresses. wait returns when they are gone.
func (c Conntrack) Purge(addrs []netip.Addr) (wait func() error) {
	var group errgroup.Group
	for _, a := range addrs {
		group.Go(func() error { return c.purge(a) })
	}
	if host := c.Host; host != nil {
		group.Go(func() error { return host(addrs) })
	}
	return group.Wait
}

func (c Conntrack) purge(a netip.Addr) error {
	m := c.IPv4
	if a.Is6() {
		m = c.IPv6
	}
	if m == nil {
		return fmt.Errorf("no connection map is open for the family of %s", a)
	}
	_, err := m.Purge(a)
	return err
}
