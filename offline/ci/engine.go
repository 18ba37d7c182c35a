package ci

import (
	"cmp"
	"slices"

	"github.com/weirnet/weir/offline/folder"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/workspace"
	"github.com/weirnet/weir/pkg/policy/types"
)

// Compare returns the verdicts that differ between two folders. A nil scope stands for all connections.
//
// If a side runs something that ignores Calico's policies, the result also has the openings that these would hide.
// The same holds for policies that may not be installed, such as hooks.
func Compare(old, now *folder.Folder, scope Scope) (simulate.Difference, error) {
	folder.AlignPeers(old, now)
	switchedOld, switchedNow := old, now
	old, now = WithoutSwitch(old, now)
	d, err := compareAsWritten(old, now, scope)
	if err != nil {
		return d, err
	}
	d.MadeUp = selectorsOfMadeUpPods(now.Sketch)
	d.Unmatched = append(d.Unmatched, folder.UnjudgedChanges(old, now)...)

	if switchedOld != old {
		switched, err := compareAsWritten(switchedOld, switchedNow, scope)
		if err != nil {
			return d, err
		}
		addOpenings(&d, switched, ", while the emergency switch is on")
	}

	enforcedOld, oldEngine := old.AsEnforced()
	enforcedNow, newEngine := now.AsEnforced()
	if engine := cmp.Or(newEngine, oldEngine); engine != "" {
		enforced, err := compareAsWritten(enforcedOld, enforcedNow, scope)
		if err != nil {
			return d, err
		}
		addOpenings(&d, enforced, ", without Calico's policies: the input has "+engine)
	}

	lastingOld, lastingNow := withoutAbsent(enforcedOld), withoutAbsent(enforcedNow)
	if lastingOld != enforcedOld || lastingNow != enforcedNow {
		lasting, err := compareAsWritten(lastingOld, lastingNow, scope)
		if err != nil {
			return d, err
		}
		addOpenings(&d, lasting, ", without the policies that are hooks or are not applied")
	}

	if !d.Empty() {
		d.Rewritten = nil
	}
	return d, nil
}

// withoutAbsent leaves out the policies that may not stay installed. If there are none, it returns the folder itself.
func withoutAbsent(f *folder.Folder) *folder.Folder {
	absent := map[types.Resource]bool{}
	for _, o := range f.Policies() {
		if workspace.MayBeAbsent(o) {
			absent[o.Resource] = true
		}
	}
	if len(absent) == 0 {
		return f
	}

	without := *f
	without.Sketch.Policies = slices.DeleteFunc(slices.Clone(f.Sketch.Policies), func(p *types.Policy) bool { return absent[p.Resource] })
	return &without
}

// addOpenings adds those of another difference that d lacks. The remark follows their new verdicts.
func addOpenings(d *simulate.Difference, other simulate.Difference, remark string) {
	for _, c := range other.Changes {
		same := func(o simulate.Change) bool {
			return o.Risk == c.Risk && slices.Equal(o.From, c.From) && slices.Equal(o.To, c.To) && o.Ports.String() == c.Ports.String()
		}
		if c.Risk == simulate.Closed || slices.ContainsFunc(d.Changes, same) {
			continue
		}

		c.New.AddRemark(remark)
		d.Changes = append(d.Changes, c)
	}
	slices.SortStableFunc(d.Changes, func(a, b simulate.Change) int { return int(a.Risk - b.Risk) })

	for _, i := range other.Isolations {
		same := func(o simulate.IsolationChange) bool {
			return o.Pod == i.Pod && o.Direction == i.Direction && !o.Isolated
		}
		if !i.Isolated && !slices.ContainsFunc(d.Isolations, same) {
			d.Isolations = append(d.Isolations, i)
		}
	}
	for _, u := range other.Unmatched {
		if u.MayOpen && !slices.Contains(d.Unmatched, u) {
			d.Unmatched = append(d.Unmatched, u)
		}
	}
	for _, u := range other.Uncertain {
		same := func(o simulate.UncertainChange) bool { return o.Policy == u.Policy && o.MayOpen }
		if u.MayOpen && !slices.ContainsFunc(d.Uncertain, same) {
			d.Uncertain = append(d.Uncertain, u)
		}
	}
	d.NotAsked = max(d.NotAsked, other.NotAsked)
}
