package pinned

import (
	"errors"
	"slices"

	"github.com/cilium/ebpf"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/maps/backupmap"
	"github.com/weirnet/weir/pkg/maps/bandwidthmap"
	"github.com/weirnet/weir/pkg/maps/ctmap"
	"github.com/weirnet/weir/pkg/maps/eventsmap"
	"github.com/weirnet/weir/pkg/maps/exitmap"
	"github.com/weirnet/weir/pkg/maps/ipcachemap"
	"github.com/weirnet/weir/pkg/maps/lbmap"
	"github.com/weirnet/weir/pkg/maps/lxcmap"
	"github.com/weirnet/weir/pkg/maps/metricsmap"
	"github.com/weirnet/weir/pkg/maps/nodemap"
	"github.com/weirnet/weir/pkg/maps/policymap"
	"github.com/weirnet/weir/pkg/maps/purgemap"
	"github.com/weirnet/weir/pkg/maps/routermap"
)

// formers are the layouts that earlier versions gave the maps, by the names of the maps.
// Whoever changes a struct in bpf/lib/types.h adds the one from before here. For
// weir_policy it is that of the maps in the slots. Tables of flows convert themselves, as
// flows go on meanwhile.
func formers() map[string][]bpf.Layout {
	return map[string][]bpf.Layout{lxcmap.ConfigName: {lxcmap.FromLayout1()}}
}

// convert puts maps of the layouts of now in the place of others.
func convert(root bpf.Root, s Sizes, formers map[string][]bpf.Layout) (all []bpf.Replaced, err error) {
	note := func(r *bpf.Replaced, e error) {
		if err = errors.Join(err, e); r != nil {
			all = append(all, *r)
		}
	}
	// Words and policies are replaced together, so that programs of before go on with
	// the policies that their words name, whatever becomes of the slots of now. If this is
	// interrupted after the words, the layout of the root is still the former one, and it
	// is done again; an agent of then does not know the words, and replaces both too.
	config := lxcmap.ConfigSpec()
	words, e := bpf.Differs(config, root.Map(config.Name))
	note(nil, e)
	was, e := PinnedLayout(root)
	note(nil, e)
	words = words || was == 1
	done := false
	replaceWords := func(known bool) error {
		done = true
		r, e := replaceConfig(root, config, formers[config.Name], known)
		note(r, nil)
		return e
	}
	policies, e := policymap.Convert(root, s.Policies.Slots, formers[policymap.Name], words, replaceWords)
	note(policies, e)
	if !done && e == nil && (words || policies != nil) { // nothing is pinned, or no array of policies
		note(nil, replaceWords(policies == nil))
	}
	specs := []*ebpf.MapSpec{
		lxcmap.Spec(), ipcachemap.Spec(), ctmap.FragmentsSpec(), metricsmap.Spec(), eventsmap.Spec(), eventsmap.SharesSpec(), bandwidthmap.Spec(), nodemap.Spec(),
		nodemap.TunnelsSpec(),
	}
	for _, f := range []ctmap.Family{ctmap.IPv4, ctmap.IPv6} {
		known := ctmap.Specs(f)
		unknown := true
		for _, spec := range known {
			differs, e := bpf.Differs(spec, root.Map(spec.Name))
			note(nil, e)
			unknown = unknown && differs
		}
		if unknown { // else the map, and a former one beside it, are still in use
			specs = append(specs, known[0])
		}
	}
	specs = append(specs, nodemap.DatagramsSpec())
	for _, spec := range slices.Concat(specs, lbmap.Specs(), backupmap.Specs(), routermap.Specs(), purgemap.Specs(), exitmap.Specs(), nodemap.ForwardingSpecs()) {
		if spec.Name == lbmap.BackendsName {
			spec.MaxEntries = 0 // its room is a setting
		}
		note(bpf.ConvertLayout(spec, root.Map(spec.Name), formers[spec.Name]))
	}
	return all, err
}

// replaceConfig gives the words another array although their layout may be the same.
// Words that name policies which are not known are lost.
func replaceConfig(root bpf.Root, spec *ebpf.MapSpec, layouts []bpf.Layout, policiesKnown bool) (*bpf.Replaced, error) {
	same := bpf.Layout{KeySize: spec.KeySize, ValueSize: spec.ValueSize, Convert: func(k, v []byte) ([]byte, []byte) { return k, v }}
	layouts = append([]bpf.Layout{same}, layouts...)
	return bpf.ReplaceLayout(spec, root.Map(spec.Name), func(*ebpf.Map) []string {
		return []string{"this map or the policy map that it refers to has another layout"}
	},
		func(former, m *ebpf.Map) (known bool, entries int, err error) {
			if !policiesKnown {
				return false, 0, nil
			}
			for i := range layouts {
				if layouts[i].KeySize == former.KeySize() && layouts[i].ValueSize == former.ValueSize() {
					entries, err = layouts[i].Fill(former, m)
					return true, entries, err
				}
			}
			return false, 0, nil
		})
}

// raiseRevision lets no policy have a revision that a flow was allowed under already,
// which matters where the words were lost.
func (m *Maps) raiseRevision() error {
	if !m.Config.Empty() {
		return nil
	}
	for _, c := range []*ctmap.Map{m.CT4, m.CT6} {
		newest, _, err := c.Newest()
		if err != nil {
			return err
		}
		m.Config.RaiseRevision(newest)
	}
	return nil
}
