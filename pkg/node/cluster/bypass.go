package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"strings"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/attach"
	"github.com/weirnet/weir/pkg/datapath/link"
	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/maps/nodemap"
	"github.com/weirnet/weir/pkg/node/outside"
)

// Bypass is the data plane's part in sending TCP and UDP between pods around the node's stack.
type Bypass struct {
	Nodes   *nodemap.Map
	Program func(context.Context) (attach.Uplink, error) // for the uplinks, as of now
	// Ready reports whether all endpoints have the programs of this agent. Older ones would answer
	// through the stack.
	Ready   func() bool
	Rejudge func() error // makes open flows be judged again

	SetFiltered func(bool) error // chooses whether the packets between local pods pass the stack

	Datagrams        nodemap.Datagrams
	DatagramPrograms *loader.Optional // of loader.Datagrams

	Exits *outside.Exits // may be nil
	Log   *slog.Logger

	firewall, localFirewall *firewall // for the pods of other nodes, and between local ones
}

// bypassed is the state of the kernel after the last successful check.
type bypassed struct {
	hops     map[netip.Prefix]nodemap.Hop
	filtered bool // see firewall
	program  uint32
	uplinks  map[int]bool // by index

	datagrams bool // UDP has its programs
}

// StartBypass lets the next check set the bypass up, or remove that of an earlier agent.
func (c *Cluster) StartBypass(b Bypass) {
	b.firewall, b.localFirewall = newFirewall(), newFirewall()
	c.bypass.Store(&b)
}

// bypassStep maintains the programs on the uplinks and the map of neighbours.
func (c *Cluster) bypassStep() upkeep.Step {
	return upkeep.Step{Name: "Programs on the uplinks",
		Ensure: func(ctx context.Context) (r upkeep.Result, err error) {
			if b := c.bypass.Load(); b != nil && c.planned {
				if err = c.ensureBypass(ctx, b, &r); err != nil {
					_, undone := b.Nodes.Replace(nil) // packets pass the stack until the next check
					c.bypassed, err = nil, fmt.Errorf("%w; to do without the programs, start with --host-routing=stack", errors.Join(err, undone))
				}
				err = errors.Join(err, c.filterLocalPods(ctx, b))
			}
			return r, err
		},
		Undo: func(context.Context) error {
			return errors.Join(removeUplinks(nil, nil), attach.RemoveOutsideFilters())
		},
		List: func(context.Context) (out []string, err error) {
			found, err := attachedUplinks()
			for _, name := range found {
				out = append(out, "program on device "+name)
			}
			return out, err
		}}
}

// ensureBypass attaches the program before the map names a device, and removes it afterwards.
// Otherwise a connection would leave around the stack, and its answers would pass through it.
func (c *Cluster) ensureBypass(ctx context.Context, b *Bypass, r *upkeep.Result) error {
	was, now := c.bypassed, &bypassed{uplinks: map[int]bool{}}
	if c.cfg.MultiNode && c.cfg.Bypass && c.cfg.StrictSources {
		now.hops = c.hops()
	}
	traffic := c.podTraffic(now.hops)
	now.filtered = b.firewall.mustFilter(ctx, traffic)
	if len(now.hops) > 0 && !b.Ready() {
		now.hops = nil
	}
	for prefix, h := range now.hops {
		h.Filtered = now.filtered
		now.hops[prefix] = h
		now.uplinks[h.IfIndex] = true
	}
	if now.filtered && (was == nil || !was.filtered) {
		if err := b.endBypass(traffic.Remote, now.hops); err != nil {
			return err
		}
	}
	if b.Exits != nil && b.Exits.InUse() {
		if err := addOuterDevices(now.uplinks); err != nil {
			return err
		}
	}
	for index := range now.uplinks {
		p, err := b.Program(ctx)
		if err != nil {
			return err
		}
		now.program = p.ID()
		changed, err := attach.SetUplink(index, p)
		if changed {
			err = b.Rejudge() // the program of an earlier agent may have judged by former maps
		}
		if err != nil {
			return err
		}
		if changed && was != nil && was.uplinks[index] && was.program == now.program {
			r.Note(upkeep.Program, "the program on the uplink with the index %d was removed or replaced", index)
		}
	}
	changed, err := b.Nodes.Replace(now.hops)
	if err != nil {
		return err
	}
	if changed > 0 && was != nil && maps.Equal(was.hops, now.hops) {
		r.Note(upkeep.Route, "the map %s was changed", nodemap.Name)
	}
	if err := b.ensureDatagrams(ctx, was, now, r); err != nil {
		return err
	}
	if was == nil || !maps.Equal(was.uplinks, now.uplinks) {
		if err := removeUplinks(was, now.uplinks); err != nil {
			return err
		}
	}
	c.bypassed = now
	return nil
}

// ensureDatagrams sets the programs for UDP and now.datagrams. If the kernel refuses them, UDP keeps to the stack.
func (b *Bypass) ensureDatagrams(ctx context.Context, was, now *bypassed, r *upkeep.Result) error {
	var programs []bpf.Program
	if len(now.hops) > 0 {
		programs, _ = b.DatagramPrograms.Programs(ctx)
	}
	now.datagrams = programs != nil

	changed, err := b.Datagrams.SetPrograms(programs)
	if changed && was != nil && was.datagrams == now.datagrams {
		r.Note(upkeep.Program, "the map %s was changed", nodemap.DatagramsName)
	}
	return err
}

// hops returns the prefixes whose packets may bypass the stack.
func (c *Cluster) hops() map[netip.Prefix]nodemap.Hop {
	out, transport := map[netip.Prefix]nodemap.Hop{}, c.cfg.transport()
	for _, p := range paths(c.nodes) {
		if hop, ok := transport.bypassHop(c, p); ok {
			out[p.Prefix] = hop
		}
	}
	for s := range c.senders { // its packets pass the stack, so those of the other direction must too
		delete(out, s.Prefix)
	}
	return out
}

// removeUplinks removes the program from all devices but those to keep. was may be nil.
func removeUplinks(was *bypassed, keep map[int]bool) error {
	found, err := attachedUplinks()
	if was != nil && err == nil {
		for index := range was.uplinks { // it may have lost its addresses
			found[index] = ""
		}
	}
	for index := range found {
		if !keep[index] {
			err = errors.Join(err, attach.RemoveUplink(index))
		}
	}
	return err
}

// attachedUplinks returns the names of the devices that have an address and the program, by index.
func attachedUplinks() (map[int]string, error) {
	addresses, err := link.Addresses()
	found := map[int]string{}
	for _, a := range addresses {
		if strings.HasPrefix(a.Device.Name, link.HostPrefix) {
			continue
		}
		has, failed := attach.HasUplink(a.Device.Index)
		if err = errors.Join(err, failed); has {
			found[a.Device.Index] = a.Device.Name
		}
	}
	return found, err
}
