package ctmap

import (
	"errors"
	"fmt"

	"github.com/cilium/ebpf"

	"github.com/weirnet/weir/pkg/bpf"
)

// Arrays that show the programs a former map: one of another size, or one of layout 1.
const (
	Resized4 = "weir_resized4"
	Resized6 = "weir_resized6"
	Former4  = "weir_former4"
	Former6  = "weir_former6"
)

// shown are the arrays of a family: what the programs look into if their map lacks a flow.
type shown struct{ resized, former *ebpf.Map }

func (s shown) close() error { return errors.Join(s.resized.Close(), s.former.Close()) }

// shownSpecs are the arrays of maps of the layout of now, and of layout 1.
func shownSpecs(f Family) (resized, former *ebpf.MapSpec) {
	array := func(name string, inner *ebpf.MapSpec) *ebpf.MapSpec {
		inner.MaxEntries = DefaultEntries
		return &ebpf.MapSpec{Name: name, Type: ebpf.ArrayOfMaps, KeySize: 4, ValueSize: 4, MaxEntries: 1, InnerMap: inner}
	}
	if f == IPv6 {
		return array(Resized6, spec(f, 0)), array(Former6, spec1(f))
	}
	return array(Resized4, spec(f, 0)), array(Former4, spec1(f))
}

// shrinkHorizon returns the time beyond which a flow must last to get room in a map that is too
// small for all. Only open TCP connections do. Answered flows come back from their backups.
func shrinkHorizon() uint32 { return uint32(bpf.FlowTime().Seconds()) + timeoutAnswered + 1 }

// fits refuses a smaller map that the open connections would crowd: the kernel forgets
// flows before all room is taken, as each CPU keeps some of it free.
func fits(f Family, former, m *ebpf.Map) error {
	if m.MaxEntries() > former.MaxEntries() {
		return nil
	}
	live, err := countLasting(f, former, shrinkHorizon())
	if least := roomFor(live); err == nil && m.MaxEntries() < least {
		return fmt.Errorf("it holds %d live flows; give conntrack-entries at least %d", live, least)
	}
	return err
}

func roomFor(flows uint32) uint32 { return flows + flows/3 }

// countLasting returns the number of flows that expire after a time.
func countLasting(f Family, m *ebpf.Map, after uint32) (count uint32, err error) {
	err = (&Map{m: m, family: f}).Each(func(f Flow) bool {
		if f.Expires > after {
			count++
		}
		return true
	})
	return count, err
}

// openShown opens the arrays that show the programs the former map, and shows it, or none.
func (c *Map) openShown(root bpf.Root) (err error) {
	resized, former := shownSpecs(c.family)
	if c.shown.resized, err = bpf.OpenOrCreate(resized, root.Map(resized.Name)); err != nil {
		return err
	}
	if c.shown.former, err = bpf.OpenOrCreate(former, root.Map(former.Name)); err != nil {
		return err
	}
	if c.former == nil {
		return c.hideFormer()
	}
	return c.showFormer()
}

func (c *Map) showFormer() error {
	array := c.shown.resized
	if c.former.ValueSize() == entry1Size {
		array = c.shown.former
	}
	if err := array.Put(uint32(0), c.former); err != nil {
		return fmt.Errorf("put the former map into %s: %w", array, err)
	}
	return nil
}

// hideFormer returns after a grace period, if there is a former map.
func (c *Map) hideFormer() error {
	for _, array := range []*ebpf.Map{c.shown.resized, c.shown.former} {
		var id ebpf.MapID
		err := array.Lookup(uint32(0), &id)
		if err == nil {
			err = array.Delete(uint32(0))
		}
		if err != nil && !errors.Is(err, ebpf.ErrKeyNotExist) {
			return fmt.Errorf("take the former map out of %s: %w", array, err)
		}
	}
	return nil
}

// Shown are the arrays that show the programs a former map, by their names in C.
func (c *Map) Shown() map[string]*ebpf.Map {
	if c.family == IPv6 {
		return map[string]*ebpf.Map{Resized6: c.shown.resized, Former6: c.shown.former}
	}
	return map[string]*ebpf.Map{Resized4: c.shown.resized, Former4: c.shown.former}
}

// Former is the map of another size or layout that programs of an earlier agent still use;
// nil if there is none.
func (c *Map) Former() *ebpf.Map {
	c.takeOver.Lock()
	defer c.takeOver.Unlock()
	return c.former
}

// FormerBytes is the kernel memory of the former map.
func (c *Map) FormerBytes() uint64 {
	if former := c.Former(); former != nil {
		return lruBytes(former)
	}
	return 0
}

// TakeOver brings over the flows that no packet has brought over yet, and gives the
// former map up. No program that knows only that one may run any more.
func (c *Map) TakeOver() error {
	c.takeOver.Lock()
	defer c.takeOver.Unlock()
	if c.former == nil {
		return nil
	}
	if err := bringOver(c.family, c.former, c.m); err != nil {
		return err
	}
	// Without the pin the next agent does not bring anything over again.
	former := c.former
	c.former = nil
	return errors.Join(bpf.Drop(former, c.path), c.hideFormer())
}

// bringOver does for each live flow what the programs do at its next packet: an
// entry of the other map is the better one, unless it has expired.
func bringOver(f Family, former, m *ebpf.Map) (err error) {
	horizon := uint32(bpf.FlowTime().Seconds())
	if m.MaxEntries() < former.MaxEntries() {
		if live, err := countLasting(f, former, horizon); err != nil || m.MaxEntries() < roomFor(live) {
			horizon = shrinkHorizon()
		}
	}
	if f == IPv4 {
		err = bringOverAll[key4](former, m, horizon)
	} else {
		err = bringOverAll[key6](former, m, horizon)
	}
	if err != nil {
		return fmt.Errorf("bring the flows of %s over: %w", former, err)
	}
	return nil
}

func bringOverAll[K rawKey](former, m *ebpf.Map, horizon uint32) error {
	now := uint32(bpf.FlowTime().Seconds())
	var failed error
	err := chunks(former, func(keys []K, entries []entry) bool {
		for i := range keys {
			if entries[i].Expires <= horizon {
				continue
			}
			failed = write(m, &keys[i], entries[i], ebpf.UpdateNoExist)
			if errors.Is(failed, ebpf.ErrKeyExist) {
				var have entry
				have, failed = read(m, &keys[i])
				sweptJustNow := errors.Is(failed, ebpf.ErrKeyNotExist)
				if sweptJustNow || failed == nil && have.Expires <= now {
					failed = write(m, &keys[i], entries[i], ebpf.UpdateAny)
				}
			}
			if failed != nil {
				return false
			}
		}
		return true
	})
	return errors.Join(failed, err)
}
