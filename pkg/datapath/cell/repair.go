package cell

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/cilium/hive/cell"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/datapath/loader"
	"github.com/weirnet/weir/pkg/datapath/pinned"
	"github.com/weirnet/weir/pkg/datapath/upkeep"
	"github.com/weirnet/weir/pkg/ipcache"
	"github.com/weirnet/weir/pkg/util/spell"
)

type repaired struct {
	cell.In
	Keeper    *upkeep.Keeper
	Loader    *loader.Loader
	Maps      *pinned.Maps
	Addresses *ipcache.IPCache
}

// addRepairs gives the keeper the steps for the objects that all endpoints share.
func (c Config) addRepairs(m repaired) {
	m.Addresses.ObserveDrift(func(entries int) {
		m.Keeper.Report(upkeep.Change{Object: upkeep.IPCache, Text: fmt.Sprintf("the ipcache map was changed in %s", spell.Count(entries, "place"))})
	})
	m.Keeper.AddRepairs(
		upkeep.Step{Name: "Ipcache", Repair: m.ipcache},
		upkeep.Step{Name: "Policy maps", Repair: m.policies},
		upkeep.Step{Name: "Program arrays", Repair: m.arrays},
		m.pins(c.Root))
}

func (m repaired) ipcache(_ context.Context, _ upkeep.Scope, r *upkeep.Result) error {
	m.Addresses.Check()
	r.Entries = m.Addresses.Placed()
	return nil
}

func (m repaired) policies(_ context.Context, _ upkeep.Scope, r *upkeep.Result) error {
	r.Entries = m.Maps.Slots.Stats().Lines
	lines, err := m.Maps.Slots.Repair()
	if lines == 0 {
		return err
	}
	r.Note(upkeep.Policy, "the policy maps were changed in %s", spell.Count(lines, "line"))
	return errors.Join(err, m.Maps.Config.BumpRevisions()) // ends the flows that a wrong line has allowed
}

func (m repaired) arrays(_ context.Context, _ upkeep.Scope, r *upkeep.Result) error {
	slots, err := m.Loader.RepairArrays()
	if slots > 0 {
		r.Note(upkeep.ProgramArray, "the program array was changed in %s", spell.Count(slots, "slot"))
	}
	return err
}

func (m repaired) pins(root bpf.Root) upkeep.Step {
	var pins bpf.Pins
	return upkeep.Step{Name: "Pins", On: upkeep.DamageFiles,
		Dirs: func() []string { return append(m.Loader.PinDirs(), filepath.Dir(root.Map("any"))) },
		Repair: func(_ context.Context, _ upkeep.Scope, r *upkeep.Result) error {
			pins.Restored = nil
			err := errors.Join(m.Maps.KeepPins(root, &pins), m.Loader.KeepPins(&pins))
			for _, path := range pins.Restored {
				r.Note(upkeep.Pin, "the pin %s was removed or replaced", path)
			}
			return err
		}}
}
