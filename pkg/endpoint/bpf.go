package endpoint

import (
	"errors"
	"fmt"
	"net/netip"

	"github.com/weirnet/weir/pkg/endpoint/regeneration"
	"github.com/weirnet/weir/pkg/identity"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/policy"
	policytypes "github.com/weirnet/weir/pkg/policy/types"
)

// policySlots is policymap.Slots.
type policySlots interface {
	Acquire(group string, version uint64, want []policymap.Line) (slot uint32, err error)
	Update(slot uint32, group string, version uint64, want []policymap.Line) (newSlot uint32, err error)
	Release(slot uint32, group string) error
}

// policyWords is lxcmap.Config.
type policyWords interface {
	NextRevision() uint32
	SetPolicy(id uint16, slot, revision uint32) error
	SetFlags(id uint16, flags lxcmap.Flags) error
	Flags(id uint16) (lxcmap.Flags, error)
	Clear(id uint16) error
}

// endpointMap is lxcmap.Map.
type endpointMap interface {
	Put(addr netip.Addr, info lxcmap.Info) error
}

// MapWriter writes the maps of an endpoint during one build: its policy map, the words that put it
// into force, and its entries in the endpoint map. pkg/endpoint/regenerator decides when.
type MapWriter struct {
	Slot, Revision uint32 // in the kernel
	Group          string // under which Slot is held
	Degraded       string // why the written policy is not whole; empty: it is

	e         *Endpoint
	row       *Row // the state before the build, and the wanted one
	slots     policySlots
	words     policyWords
	endpoints endpointMap

	flags    lxcmap.Flags // that the kernel had before
	swapped  bool         // Slot and Revision are new
	acquired bool         // Slot is held beside the former one; both may be the same slot, held twice
}

// NewMapWriter begins with the state that the kernel has for a snapshot of the endpoint.
func (e *Endpoint) NewMapWriter(row *Row, slots policySlots, words policyWords, endpoints endpointMap) (*MapWriter, error) {
	flags, err := words.Flags(row.ID)
	return &MapWriter{Slot: row.Slot, Revision: row.KernelRevision, Group: row.SlotGroup,
		e: e, row: row, slots: slots, words: words, endpoints: endpoints, flags: flags}, err
}

// FlagsDiffer reports whether the settings ask for other flags than the kernel had.
func (w *MapWriter) FlagsDiffer() bool { return w.flags != w.row.Settings.Flags() }

// WriteFlags leaves slot and revision as they are.
func (w *MapWriter) WriteFlags() error { return w.setFlags(w.row.Settings.Flags()) }

func (w *MapWriter) setFlags(flags lxcmap.Flags) error {
	if !w.FlagsDiffer() {
		return nil
	}
	return w.words.SetFlags(w.row.ID, flags)
}

// WritePolicy fills a slot with the lines of a state, and puts it into force by one store; live
// flows are then judged again. inPlace lets a small change go into the slot in force, which cannot
// be undone. It returns the part of the state that fits. After an error, call UndoPolicy.
func (w *MapWriter) WritePolicy(state policy.MapState, lines []policymap.Line, version uint64, inPlace bool) (policy.MapState, error) {
	slot, acquired, err := w.fill(lines, version, inPlace)
	if full, ok := errors.AsType[*policymap.FullError](err); ok && full.What == policymap.Lines {
		var left int
		if state, left = state.Fit(full.Limit); state != nil { // it keeps the entries that deny
			w.Degraded = fmt.Sprintf("the policy map is full; %d entries that allow traffic are left out: %v", left, err)
			slot, acquired, err = w.fill(KernelLines(state), version, inPlace)
		}
	}
	switch {
	case errors.Is(err, policymap.ErrFull):
		slot, acquired = 0, w.row.Slot != 0
		state = nil
		w.Degraded = fmt.Sprintf("the policy map is full; everything is denied: %v", err)
	case err != nil:
		return nil, err
	}
	if w.Degraded != "" {
		w.e.Note(TopicPolicy, SeverityFailure, "%s", w.Degraded)
	}
	w.Slot, w.Group, w.acquired = slot, w.row.PolicyGroup(), acquired
	revision := w.words.NextRevision()
	if err = w.WriteFlags(); err == nil {
		err = w.words.SetPolicy(w.row.ID, slot, revision)
	}
	if err != nil {
		// A change in place already counts for the whole group; the retry gives this endpoint its revision.
		w.e.DoubtPolicy()
		return nil, err
	}
	w.Revision, w.swapped = revision, true
	return state, nil
}

func (w *MapWriter) fill(lines []policymap.Line, version uint64, inPlace bool) (slot uint32, acquired bool, err error) {
	old, group := w.row.Slot, w.row.PolicyGroup()
	if !inPlace || old == 0 || group != w.row.SlotGroup {
		slot, err = w.slots.Acquire(group, version, lines)
		return slot, true, err
	}
	if slot, err = w.slots.Update(old, group, version, lines); err != nil {
		w.e.DoubtPolicy()
	}
	return slot, slot != old, err
}

// UndoPolicy restores flags and slot from before the build, so that a failed build does not let
// denied traffic through.
func (w *MapWriter) UndoPolicy() error {
	err := w.setFlags(w.flags)
	switch {
	case !w.swapped:
		return errors.Join(err, w.release(w.Slot, w.Group))
	case err != nil:
	case w.row.Built() || w.row.Restored:
		err = w.words.SetPolicy(w.row.ID, w.row.Slot, w.words.NextRevision())
	default:
		err = w.words.Clear(w.row.ID)
	}
	if err != nil {
		return err // a slot that the kernel still uses must stay
	}
	return w.release(w.Slot, w.Group)
}

// ReleaseFormerSlot ends a build that has succeeded.
func (w *MapWriter) ReleaseFormerSlot() error { return w.release(w.row.Slot, w.row.SlotGroup) }

func (w *MapWriter) release(slot uint32, group string) error {
	if !w.acquired || slot == 0 {
		return nil
	}
	return w.slots.Release(slot, group)
}

// WriteAddresses writes the entries of the endpoint map, with the prefix identities of IPv4 and IPv6.
func (w *MapWriter) WriteAddresses(l regeneration.Layout, prefixes [2]identity.NumericIdentity) (failed error) {
	for i, a := range []netip.Addr{l.IPv4, l.IPv6} {
		if !a.IsValid() {
			continue
		}
		if err := w.endpoints.Put(a, KernelInfo(l, prefixes[i])); err != nil {
			failed = errors.Join(failed, fmt.Errorf("writing the endpoint map entry of %s: %w", a, err))
		}
	}
	return failed
}

// KernelLines turns a map state into the lines of a policy map. The order of a line has
// the precedence in its high bits and the inverted rank in its low bits. So comparing two
// orders gives the same result as Entry.Beats.
func KernelLines(state map[policytypes.Key]policytypes.Entry) []policymap.Line {
	out := make([]policymap.Line, 0, len(state))
	for k, e := range state {
		out = append(out, policymap.NewLine(KernelKey(k), kernelEntry(e)))
	}
	return out
}

// KernelKey is a map state's key as a key of a policy map.
func KernelKey(k policytypes.Key) policymap.Key {
	return policymap.Key{
		Identity: uint32(k.Identity), Direction: uint8(k.Direction), Stage: uint8(k.Stage),
		Protocol: uint8(k.Proto), Port: k.Port, PortBits: k.PortBits,
	}
}

func kernelEntry(e policytypes.Entry) policymap.Entry {
	return policymap.Entry{
		Order: uint64(e.Precedence)<<32 | uint64(^e.Rank), Rule: uint32(e.Rule),
		L7: uint16(e.L7), Deny: e.Verdict != policytypes.Allow, Pass: uint8(e.Next),
	}
}

// KernelInfo is what the endpoint map says about one of the endpoint's addresses.
func KernelInfo(l regeneration.Layout, prefix identity.NumericIdentity) lxcmap.Info {
	return lxcmap.Info{
		IfIndex: uint32(l.IfIndex), Identity: uint32(l.Identity), PrefixIdentity: uint32(prefix),
		ID: l.ID, MAC: l.MAC, NodeMAC: l.NodeMAC,
	}
}
